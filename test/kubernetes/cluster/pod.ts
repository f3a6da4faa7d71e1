/** What a kubelet does for one pod with one container: run, probe, restart, report and stop it. */

import { once } from 'node:events'
import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Container, type Mount } from './container.js'
import { api, namespace } from './control-plane.js'
import { path } from './host.js'
import { findImage } from './image.js'
import type { Network } from './network.js'

/** Kubernetes waits 10 s and more from the second restart on. */
const restartDelayMs = 1_000

export class Pod {
  readonly name: string
  readonly manifest
  readonly log: string
  /** Resolves when the pod has been deleted. */
  readonly ended: Promise<void>
  /** One for each run of the container that has ended. */
  readonly exitCodes: (number | null)[] = []
  ip: string | undefined
  container: Container | undefined
  isReady = false
  isTerminating = false
  readonly #network: Network
  readonly #emptyDirs: string

  constructor(manifest, network: Network) {
    this.name = manifest.metadata.name
    this.manifest = manifest
    this.#network = network
    this.#emptyDirs = fs.mkdtempSync(path('pod-'))
    this.log = join(this.#emptyDirs, 'log')
    fs.writeFileSync(this.log, '')
    this.ended = this.#run()
  }

  terminate(): void {
    if (this.isTerminating) return
    this.isTerminating = true
    if (this.container?.hasExited === false) void this.#stop(this.container)
  }

  async #stop(container: Container): Promise<void> {
    const { containers, terminationGracePeriodSeconds } = this.manifest.spec
    const deadline = Date.now() + 1_000 * terminationGracePeriodSeconds
    const hook = containers[0].lifecycle?.preStop.exec.command
    if (hook) await once(container.exec(hook), 'exit')
    await container.stop(deadline - Date.now())
  }

  async #run(): Promise<void> {
    this.ip = await this.#network.addHost()
    const { restartPolicy } = this.manifest.spec
    while (!this.isTerminating) {
      if (restartPolicy === 'Never' && this.exitCodes.length > 0) {
        await sleep(100)
        continue
      }
      const container = await this.#start()
      this.container = container
      if (this.isTerminating) container.kill()
      await this.#report(false)
      await this.#probe(container)
      this.exitCodes.push(await container.exited)
      const phase = this.exitCodes[0] === 0 ? 'Succeeded' : 'Failed'
      await this.#report(false, restartPolicy === 'Never' ? phase : 'Running')
      if (!this.isTerminating) await sleep(restartDelayMs)
    }
    await this.#network.removeHost(this.ip)
    const { uid } = this.manifest.metadata
    await this.#request('DELETE', '', { gracePeriodSeconds: 0, preconditions: { uid } })
  }

  async #start(): Promise<Container> {
    const { spec } = this.manifest
    const [{ image, command, args = [], env = [], volumeMounts = [] }] = spec.containers
    const { runAsUser, runAsGroup } = spec.securityContext
    const host = `${spec.hostname}.${spec.subdomain}.default.svc.cluster.local ${spec.hostname}`
    const fields = { 'metadata.name': this.name }
    const variables = env.map(({ name, value, valueFrom }) => [
      name,
      value ?? fields[valueFrom.fieldRef.fieldPath],
    ])
    return Container.start({
      image: findImage(image),
      command: [...command, ...args],
      env: Object.fromEntries(variables),
      user: `${runAsUser}:${runAsGroup}`,
      mounts: await Promise.all(volumeMounts.map((each) => this.#mount(each))),
      ip: this.ip,
      etc: {
        hosts: `127.0.0.1 localhost\n${this.ip} ${host}\n`,
        'resolv.conf': this.#network.resolvConf,
      },
      log: this.log,
    })
  }

  async #mount({ name, mountPath, readOnly }): Promise<Mount> {
    const { volumes, securityContext } = this.manifest.spec
    const { persistentVolumeClaim: claim, secret, configMap } = volumes.find((v) => v.name === name)
    const get = (resource: string) => api('GET', `${namespace}/${resource}`)
    const source = claim
      ? path((await get(`persistentvolumeclaims/${claim.claimName}`)).spec.volumeName)
      : join(this.#emptyDirs, name)
    if (secret || configMap) fs.rmSync(source, { recursive: true, force: true })
    fs.mkdirSync(source, { recursive: true })
    fs.chownSync(source, 0, securityContext.fsGroup)
    // Many provisioners make a volume world-writable.
    fs.chmodSync(source, 0o2777)
    if (secret || configMap) {
      const { data } = await get(
        secret ? `secrets/${secret.secretName}` : `configmaps/${configMap.name}`,
      )
      fs.mkdirSync(join(source, '..data'))
      const items = configMap?.items?.map(({ key, path }) => [path, data[key]])
      for (const [key, value] of items ?? Object.entries(data)) {
        const options = { encoding: secret && 'base64', mode: (secret ?? configMap).defaultMode }
        fs.writeFileSync(join(source, '..data', key), value, options)
        fs.symlinkSync(join('..data', key), join(source, key))
      }
    }
    return { source, target: mountPath, isReadOnly: readOnly }
  }

  /** Probes readiness until the container exits. */
  async #probe(container: Container): Promise<void> {
    const [{ readinessProbe: probe }] = this.manifest.spec.containers
    if (probe === undefined) return this.#report(true)
    for (let failures = 0; !container.hasExited;) {
      failures = (await this.passes(probe)) ? 0 : failures + 1
      const isReady = failures === 0 || (this.isReady && failures < probe.failureThreshold)
      if (isReady !== this.isReady) await this.#report(isReady)
      await Promise.race([sleep(1_000 * probe.periodSeconds), container.exited])
    }
  }

  /** Sends one HTTP probe. */
  passes({ httpGet, timeoutSeconds }): Promise<boolean> {
    const [{ ports }] = this.manifest.spec.containers
    const { containerPort } = ports.find(({ name }) => name === httpGet.port)
    const options = {
      headers: { connection: 'close' },
      signal: AbortSignal.timeout(1_000 * timeoutSeconds),
    }
    return fetch(`http://${this.ip}:${containerPort}${httpGet.path}`, options).then(
      ({ ok }) => ok,
      () => false,
    )
  }

  async #report(isReady: boolean, phase = 'Running'): Promise<void> {
    this.isReady = isReady
    const lastTransitionTime = new Date().toISOString()
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime }]
    const status = { phase, podIP: this.ip, podIPs: [{ ip: this.ip }], conditions }
    await this.#request('PATCH', '/status', {
      metadata: { uid: this.manifest.metadata.uid },
      status,
    })
  }

  /** After a forced deletion, the pod is missing or another one has its name. */
  async #request(method: string, suffix: string, body: object): Promise<void> {
    await api(method, `${namespace}/pods/${this.name}${suffix}`, body).catch((error) => {
      if (![404, 409, 422].includes(error.code)) throw error
    })
  }
}
