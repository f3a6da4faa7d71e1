/**
 * A Kubernetes cluster with three nodes. The control plane is real. This process does the work of
 * the kubelets, the volume provisioner, cluster DNS and kube-proxy, because a real kubelet or
 * kube-proxy would change the machine's kernel settings.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { api, namespace, startControlPlane } from './control-plane.js'
import { serveKubeletApi } from './kubelet-api.js'
import { Network, type Route } from './network.js'
import { Pod } from './pod.js'

const domain = 'default.svc.cluster.local'
const list = async (resource: string) => (await api('GET', resource)).items

export class Cluster {
  readonly network: Network
  /** Every pod that has run, by UID. */
  readonly pods = new Map<string, Pod>()
  #isClosed = false
  #running: Promise<void>

  static async start(): Promise<Cluster> {
    const cluster = new Cluster(await Network.open(`${domain} svc.cluster.local cluster.local`))
    await startControlPlane()
    const Port = await serveKubeletApi((name) => cluster.pod(name))
    for (const name of ['node-1', 'node-2', 'node-3']) {
      const capacity = { cpu: '2', memory: '4Gi', pods: '10' }
      await api('POST', '/api/v1/nodes', {
        metadata: { name, labels: { 'kubernetes.io/hostname': name } },
        status: {
          capacity,
          addresses: [{ type: 'InternalIP', address: '127.0.0.1' }],
          daemonEndpoints: { kubeletEndpoint: { Port } },
        },
      })
    }
    cluster.#running = cluster.#run()
    return cluster
  }

  private constructor(network: Network) {
    this.network = network
  }

  /** The latest pod with this name. */
  pod(name: string): Pod {
    return [...this.pods.values()].findLast((pod) => pod.name === name)
  }

  /** The processes end with the PID namespace. */
  close(): Promise<void> {
    this.#isClosed = true
    return this.#running
  }

  async #run(): Promise<void> {
    for (; !this.#isClosed; await sleep(200)) {
      await Promise.all([this.#provisionVolumes(), this.#runPods(), this.#publishServices()])
    }
  }

  async #provisionVolumes(): Promise<void> {
    for (const { metadata, spec } of await list(`${namespace}/persistentvolumeclaims`)) {
      if (spec.volumeName) continue
      const { name, uid } = metadata
      const volume = {
        capacity: spec.resources.requests,
        accessModes: spec.accessModes,
        claimRef: { namespace: 'default', name, uid },
        hostPath: { path: '/unused' },
      }
      const created = { metadata: { name: `volume-${uid}` }, spec: volume }
      await api('POST', '/api/v1/persistentvolumes', created).catch((error) => {
        if (error.reason !== 'AlreadyExists') throw error
      })
    }
  }

  async #runPods(): Promise<void> {
    const scheduled = (await list(`${namespace}/pods`)).filter(({ spec }) => spec.nodeName)
    for (const manifest of scheduled) {
      const { uid } = manifest.metadata
      if (!this.pods.has(uid)) this.pods.set(uid, new Pod(manifest, this.network))
    }
    const kept = scheduled.filter(({ metadata }) => !metadata.deletionTimestamp)
    for (const [uid, pod] of this.pods) {
      if (!kept.some(({ metadata }) => metadata.uid === uid)) pod.terminate()
    }
  }

  async #publishServices(): Promise<void> {
    const slices = await list('/apis/discovery.k8s.io/v1/namespaces/default/endpointslices')
    const records = new Map<string, string[]>()
    const routes: Route[] = []
    for (const { metadata, spec } of await list(`${namespace}/services`)) {
      const name = `${metadata.name}.${domain}`
      const own = slices.filter(
        (slice) => slice.metadata.labels['kubernetes.io/service-name'] === metadata.name,
      )
      const endpoints = own.flatMap(({ endpoints, ports }) =>
        (endpoints ?? [])
          .filter(({ conditions }) => conditions.ready)
          .map(({ hostname, addresses: [ip] }) => ({ hostname, ip, ports })),
      )
      for (const { hostname, ip } of endpoints)
        if (hostname) records.set(`${hostname}.${name}`, [ip])
      if (spec.clusterIP === 'None') continue
      records.set(name, [spec.clusterIP])
      for (const { name, port } of spec.ports) {
        const targets = endpoints.map(
          ({ ip, ports }) => `${ip}:${ports.find((each) => each.name === name).port}`,
        )
        routes.push({ ip: spec.clusterIP, port, targets: targets.sort() })
      }
    }
    this.network.publish(records)
    await this.network.route(routes)
  }
}
