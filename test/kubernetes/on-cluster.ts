/**
 * The Helm chart on a test cluster, installed with the commands of docs/CONTAINERS.md. Clients call
 * throughout, by the pods' names, through the Service, and both ways. Nobody forces a member.
 */

import fs from 'node:fs'
import t, { type Test } from 'tap'
import { Cluster } from './cluster/cluster.js'
import { api, namespace } from './cluster/control-plane.js'
import { installDocker } from './cluster/docker.js'
import { sh, until } from './cluster/host.js'
import type { Pod } from './cluster/pod.js'
import { editService, follow, saveFirstVersion, saveSecondVersion } from './page.js'
import { Traffic } from './traffic.js'

const members = ['booking-0', 'booking-1']
const witness = 'booking-witness-0'
const upgrade = 'helm upgrade booking node_modules/hotpair/examples/kubernetes --reuse-values'
// A kubectl that waits can mistake a pod's replacement for the pod, and then never returns.
const remove = 'kubectl delete --wait=false'
const rolledOut = 'kubectl rollout status statefulset/booking'
let cluster: Cluster
let traffic: Traffic

async function primary(): Promise<Pod> {
  const probe = { httpGet: { path: '/primary', port: 'probes' }, timeoutSeconds: 2 }
  return until('a member is primary', async () => {
    for (const pod of members.map((name) => cluster.pod(name)))
      if (await pod.passes(probe)) return pod
  })
}

const peerOf = (pod: Pod) => cluster.pod(members.find((name) => name !== pod.name))

const replaced = (pod: Pod) =>
  until(
    `${pod.name} is replaced`,
    () => cluster.pod(pod.name) !== pod && cluster.pod(pod.name).isReady,
  )

/** Waits until the three pods are ready and the status is OK. */
async function healthy(): Promise<void> {
  const isReady = ({ isReady, isTerminating }: Pod) => isReady && !isTerminating
  await until('all pods are ready', () =>
    [...members, witness].map((name) => cluster.pod(name)).every(isReady),
  )
  await until('the status is OK', () => sh('kubectl exec booking-0 -- hotpair status'))
}

/** Resolves with false if the disruption budget refuses. */
function evict({ name }: Pod): Promise<boolean> {
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }
  return api('POST', `${namespace}/pods/${name}/eviction`, eviction).then(
    () => true,
    (error) => (error.code === 429 ? false : Promise.reject(error)),
  )
}

const deploy = (tag: string) =>
  sh(`docker build -t $REGISTRY/booking:${tag} .; ${upgrade} --set image=$REGISTRY/booking:${tag}`)

/** Runs `body` as a test that ends with a healthy pair and no lost call. */
function scenario(parent: Test, name: string, body: (t: Test) => Promise<unknown>): void {
  parent.test(name, { timeout: 600_000 }, async (t) => {
    if (!parent.passing()) return t.fail('an earlier scenario failed')
    const live = () => [...cluster.pods.values()].filter((pod) => !pod.isTerminating)
    const before = live()
    try {
      await body(t)
      await healthy()
      await traffic.check(t)
    } catch (error) {
      t.error(error, String(error.cause ?? error))
    }
    cluster.network.dnsDelayMs = 0
    if (t.passing()) return
    for (const pod of new Set([...before, ...live()])) {
      t.comment(`${pod.name} at ${pod.ip}:\n${fs.readFileSync(pod.log, 'utf8').slice(-5_000)}`)
    }
  })
}

const byPod = members.map((name) => `${name}.booking-members:7500`)
const startTraffic = () =>
  Traffic.start({
    'the pods': byPod,
    'the Service': ['booking:7500'],
    'all three': [...byPod, 'booking:7500'],
  })

t.setTimeout(1_500_000)
// The pods and the control plane would keep this process alive.
t.teardown(() => setImmediate(() => process.exit(t.passing() ? 0 : 1)))

t.test('the chart', { timeout: 1_500_000 }, async (t) => {
  cluster = await Cluster.start()
  await installDocker()

  scenario(t, 'the installation', async (t) => {
    saveFirstVersion()
    await follow('Build the image')
    await follow('Create the secrets')
    t.match(await follow('Install the chart'), /^OK .*can take over.*booked: true/ms)
    const pods = [...cluster.pods.values()]
    t.equal(new Set(pods.map(({ manifest }) => manifest.spec.nodeName)).size, 3, 'three nodes')
    for (const pod of pods) {
      t.ok(await pod.passes(pod.manifest.spec.containers[0].livenessProbe), `${pod.name} is live`)
      t.same(pod.exitCodes, [], 'without a restart')
    }
    const count = 'hotpair query count --config /etc/hotpair/member.json'
    t.equal(await sh(`kubectl exec booking-1 -- ${count}`), '1\n')
    const curl =
      'curl -sS --cacert secrets/tls.crt -H "Authorization: Bearer $(cat secrets/client)"'
    t.same(JSON.parse(await sh(`${curl} https://booking:7502/queries/count`)), { result: 1 })
    traffic = await startTraffic()
  })

  scenario(t, 'a rolling update to other replies, with DNS 30 s late', async (t) => {
    await until('DNS has been right for 30 s', () => {
      cluster.network.dnsDelayMs = 30_000
      const isKnown = cluster.network.resolve('booking-0.booking-members.default.svc.cluster.local')
      cluster.network.dnsDelayMs = isKnown ? 30_000 : 0
      return isKnown
    })
    const old = [...members, witness].map((name) => cluster.pod(name))
    saveSecondVersion()
    const answerAtSecondStop = old[0].ended.then(() =>
      cluster.network.resolve('booking-1.booking-members.default.svc.cluster.local'),
    )
    await follow('Deploy a new version')
    t.same(await answerAtSecondStop, [cluster.pod('booking-1').ip], 'pod 0 outlasts the stale name')
    t.same(
      old.map(({ exitCodes }) => exitCodes),
      [[0], [0], []],
      'only the members stop, cleanly',
    )
    await traffic.progress()
    t.hasProp(traffic.reply, 'taken', 'the new version answers')
    await follow('Deploy a new version', 1)
    await replaced(old[2])
    t.same(old[2].exitCodes, [0])
  })

  scenario(t, 'a deleted primary pod', async (t) => {
    const pod = await primary()
    await sh(`${remove} pod ${pod.name}`)
    await until('the pod has left the Service', () => !cluster.network.routesTo(pod.ip))
    t.ok(await pod.passes(pod.manifest.spec.containers[0].readinessProbe), 'it still answers')
    await replaced(pod)
    t.same(pod.exitCodes, [0])
    t.not((await primary()).name, pod.name)
  })

  scenario(t, "a drain of the primary's node", async (t) => {
    const pod = await primary()
    const { nodeName } = pod.manifest.spec
    await sh(`kubectl drain ${nodeName} --delete-emptydir-data`)
    t.notOk(await evict(peerOf(pod)), 'the solo primary cannot be evicted')
    t.notOk(await evict(cluster.pod(witness)), 'nor the witness')
    await traffic.progress()
    await sh(`kubectl uncordon ${nodeName}`)
    await replaced(pod)
  })

  scenario(t, 'evictions of all pods as fast as the budget allows, with late DNS', async (t) => {
    cluster.network.dnsDelayMs = 10_000
    const pods = [...members, witness].map((name) => cluster.pod(name))
    await Promise.all(pods.map((pod) => until(`${pod.name} is evicted`, () => evict(pod))))
    await Promise.all(pods.map(replaced))
    t.same(
      pods.flatMap(({ exitCodes }) => exitCodes),
      [0, 0, 0],
    )
  })

  scenario(
    t,
    "a failure of the primary's node, after its peer returned before its name",
    async (t) => {
      cluster.network.dnsDelayMs = 10_000
      const pod = await primary()
      const standby = peerOf(pod)
      await sh(`${remove} pod ${standby.name}`)
      await replaced(standby)
      await healthy()
      await cluster.network.disconnect(pod.ip)
      await traffic.progress()
      t.equal((await primary()).name, standby.name)
      pod.terminate()
      pod.container.kill()
      await replaced(pod)
    },
  )

  for (const role of ['primary', 'standby']) {
    scenario(t, `a replaced volume of the ${role}`, async (t) => {
      const pod = role === 'primary' ? await primary() : peerOf(await primary())
      const volume = () => sh(`kubectl get pvc data-${pod.name} -o 'jsonpath={.spec.volumeName}'`)
      const before = await volume()
      await sh(`${remove} pvc data-${pod.name}; ${remove} pod ${pod.name}`)
      await replaced(pod)
      t.not(await volume(), before)
    })
  }

  scenario(t, 'a crash of both members', async () => {
    const pods = members.map((name) => cluster.pod(name))
    for (const pod of pods) pod.container.kill()
    await until('both have restarted', () => pods.every(({ exitCodes }) => exitCodes.length > 0))
  })

  scenario(t, 'a crash of all pods, which return at new addresses, with late DNS', async () => {
    cluster.network.dnsDelayMs = 10_000
    const pods = [...members, witness].map((name) => cluster.pod(name))
    for (const pod of pods) pod.container.kill()
    for (const pod of pods) pod.terminate()
    await Promise.all(pods.map(replaced))
  })

  scenario(t, 'a clean stop of all pods at once', async (t) => {
    const pods = [...members, witness].map((name) => cluster.pod(name))
    await sh(`${remove} pod --all`)
    await Promise.all(pods.map(replaced))
    t.same(
      pods.map(({ exitCodes }) => exitCodes.at(-1)),
      [0, 0, 0],
    )
  })

  scenario(t, 'a replaced volume of the witness, and a change of its port', async () => {
    const pod = cluster.pod(witness)
    await sh(`${remove} pvc data-${witness}; ${remove} pod ${witness}`)
    await replaced(pod)
    const record = 'kubectl exec booking-0 -- hotpair record --config /etc/hotpair/member.json'
    await until('the primary restores the record', async () => /"epoch"/.test(await sh(record)))
    await healthy()
    await traffic.progress()
    await sh(`${upgrade} --set witness.port=7501,members.minReadySeconds=0; ${rolledOut}`)
  })

  scenario(t, 'a version that fails its rehearsal, and its rollback', async (t) => {
    const kept = cluster.pod('booking-0')
    editService('table({', 'table({ version: 2, migrate: { 2: (row) => row.misspelled },')
    await deploy('3')
    await until('the new pod refuses the state', () =>
      fs.readFileSync(cluster.pod('booking-1').log, 'utf8').includes('migrate'),
    )
    await traffic.progress()
    t.notOk(cluster.pod('booking-1').isReady)
    await sh(`helm rollback booking; ${rolledOut}`)
    t.equal(cluster.pod('booking-0'), kept, 'pod 0 was not replaced')
  })

  scenario(t, 'a rolling update that migrates the state, first tried during a drain', async (t) => {
    const [drained, solo] = members.map((name) => cluster.pod(name))
    const { nodeName } = drained.manifest.spec
    await sh(`kubectl drain ${nodeName} --delete-emptydir-data`)
    editService('row.misspelled', 'row')
    await t.rejects(deploy('4'), /pod 0 is not ready/)
    await traffic.progress()
    await sh(`kubectl uncordon ${nodeName}`)
    await replaced(drained)
    t.notOk(solo.isTerminating, 'the only copy kept running')
    await deploy('4')
    await sh(rolledOut)
    t.same(solo.exitCodes, [0])
  })

  scenario(t, 'an upgrade while pod 0 is about to stop', async (t) => {
    const [first, second] = members.map((name) => cluster.pod(name))
    // Runs the hook without its timer, so that the pod is stopping for as long as Helm takes.
    const [node, flag, script] = first.manifest.spec.containers[0].lifecycle.preStop.exec.command
    first.container.exec([node, flag, `setTimeout = () => {}; ${script}`])
    const probe = { httpGet: { path: '/', port: 'stopping' }, timeoutSeconds: 2 }
    await until('the hook runs', () => first.passes(probe))
    await t.rejects(sh(`${upgrade} --set podLabels.team=web`), /pod 0 is stopping/)
    await sh(`${remove} pod ${first.name}`)
    await replaced(first)
    t.notOk(second.isTerminating)
  })

  scenario(t, 'a backup and its restore', async (t) => {
    const book = (seat: string) => sh(`kubectl exec booking-0 -- node book.mjs ${seat}`)
    await book('before')
    await follow('Back up and restore')
    await book('after')
    await traffic.close()
    await follow('Back up and restore', 1)
    t.match(await book('before'), 'booked: false')
    t.match(await book('after'), 'booked: true')
    traffic = await startTraffic()
  })
})
