// suite: full
/** What the chart renders for values that the test cluster does not run. */

import { spawnSync } from 'node:child_process'
import { runInNewContext } from 'node:vm'
import t from 'tap'
import { packageVersion } from '#lib/operator/version.js'
import { chart, helm, render, required, skip } from './helm.js'

t.test('the chart has the version of the package, and passes the linter', { skip }, async (t) => {
  t.match(helm('show', 'chart', chart).stdout, `version: ${packageVersion}\n`)
  t.equal(helm('lint', '--strict', chart, ...required).status, 0)
})

t.test('a mistake is refused by its name', { skip }, async (t) => {
  for (const [name, ...args] of [
    ['image', 'shop', chart, '--set', 'module=shop.mjs'],
    ['module', 'shop', chart, '--set', 'image=shop:1'],
    ['replicas', 'shop', chart, ...required, '--set', 'members.replicas=3'],
    ['release name', 'shop.v1', chart, ...required],
    ['podLabels', 'shop', chart, ...required, '--set', 'podLabels.app\\.kubernetes\\.io/name=x'],
    ['podLabels', 'shop', chart, ...required, '--set', 'podLabels.version=1'],
    ['registry', 'shop', chart, ...required, '--set', 'image=/shop:1'],
    ['serviceAccountName', 'shop', chart, ...required, '--set', 'serviceAccountName=My Shop'],
    ['storage', 'shop', chart, ...required, '--set', 'settings.storage=false'],
  ]) {
    t.match(helm('template', ...args), { status: 1, stderr: name })
  }
})

t.test('settings are merged, restart the members and extend their stop', { skip }, async (t) => {
  const secretFile = ['/run/secrets/pair/secret', '/run/secrets/pair/next']
  const settings = { closeTimeoutMs: 120_000, secretFile, limits: { outboxBytes: 1e9 } }
  const values = { pair: 'a "name": 1', settings }
  const objects = render('--namespace', 'live', '--set-json', JSON.stringify(values))
  t.has(JSON.parse(objects['ConfigMap/shop-members'].data['member.json']), {
    ...settings,
    pair: values.pair,
    members: { b: 'shop-1.shop-members.live.svc.cluster.local:7400' },
    storage: { folder: '/data/state', sync: 'always' },
  })
  const { pairs } = JSON.parse(objects['ConfigMap/shop-witness'].data['witness.json'])
  t.same(pairs, { [values.pair]: { secretFile } })
  const { metadata, spec } = objects['StatefulSet/shop'].spec.template
  t.equal(spec.terminationGracePeriodSeconds, 185)
  const plain = render('--namespace', 'live')['StatefulSet/shop'].spec.template.metadata
  t.notSame(metadata.annotations, plain.annotations)
})

t.test('pods listen on both IP families, unless ipv6 is off or missing', { skip }, async (t) => {
  for (const [args, host, policy] of [
    [[], '[::]', 'PreferDualStack'],
    [['--set', 'ipv6=false'], '0.0.0.0', undefined],
    [['--set', 'ipv6=null'], '0.0.0.0', undefined],
  ]) {
    const objects = render(...args)
    const [member, witness] = ['shop', 'shop-witness'].map((name) => {
      const { volumes } = objects[`StatefulSet/${name}`].spec.template.spec
      const { configMap } = volumes.find((each) => each.name === 'settings')
      const { data } = objects[`ConfigMap/${configMap.name}`]
      const [{ key, path }] = configMap.items
      t.equal(
        data[key],
        data[path].replaceAll('0.0.0.0', host),
        'the forms differ only in the host',
      )
      return JSON.parse(data[key])
    })
    const servers = [member.service, member.operator, member.probes, witness, witness.probes]
    t.same(
      [member.service.http, ...servers.map(({ listen }) => listen)],
      [7502, 7500, 7480, 7481, 7500, 7481].map((port) => `${host}:${port}`),
    )
    t.equal(objects['Service/shop-members'].spec.ipFamilyPolicy, policy)
  }
  const { spec } = render('--set', 'service.ipFamilyPolicy=RequireDualStack')['Service/shop']
  t.equal(spec.ipFamilyPolicy, 'RequireDualStack')
})

t.test(
  'all pods get the labels and the account; the budget omits the hook',
  { skip },
  async (t) => {
    const objects = render('--set', 'podLabels.team=web,serviceAccountName=own')
    const hook = objects['Pod/shop-rollout-check']
    const pods = ['shop', 'shop-witness'].map(
      (name) => objects[`StatefulSet/${name}`].spec.template,
    )
    for (const pod of [...pods, hook]) {
      t.has(pod, {
        metadata: { labels: { team: 'web', 'app.kubernetes.io/instance': 'shop' } },
        spec: { serviceAccountName: 'own', automountServiceAccountToken: false },
      })
    }
    t.notHas(hook.metadata.labels, objects['PodDisruptionBudget/shop'].spec.selector.matchLabels)
  },
)

t.test("the members' Service has every TCP port of a member", { skip }, async (t) => {
  const objects = render()
  const [{ ports }] = objects['StatefulSet/shop'].spec.template.spec.containers
  const numbers = (wanted: string) =>
    ports.filter(({ protocol = 'TCP' }) => protocol === wanted).map((each) => each.containerPort)
  t.same(
    objects['Service/shop-members'].spec.ports.map(({ port }) => port),
    numbers('TCP'),
  )
  t.same(numbers('UDP'), [7400])
})

t.test('pod 0 makes the pause of a rollout where Kubernetes does not', { skip }, async (t) => {
  for (const [version, value, seconds] of [
    ['1.27.0', 'stopDelaySeconds=null', [35, 5]],
    ['v1.33.4-eks-1', 'minReadySeconds=90', [90, 5]],
    ['1.33.4', 'minReadySeconds=0', [5, 5]],
    ['v1.34.0-gke.1', 'minReadySeconds=90', [5, 5]],
    ['1.34.3', 'stopDelaySeconds=0', [0, 0]],
  ]) {
    const objects = render('--kube-version', version, '--set', `members.${value}`)
    const { spec } = objects['StatefulSet/shop'].spec.template
    const server = { on: () => server, listen: () => server }
    const delays = ['shop-0', 'shop-1'].map((POD_NAME) =>
      runInNewContext(spec.containers[0].lifecycle.preStop.exec.command.at(-1), {
        require: () => ({ createServer: () => server }),
        process: { env: { POD_NAME } },
        setTimeout: (_, ms: number) => ms / 1_000,
      }),
    )
    t.same(delays, seconds, `${version} with ${value}`)
    t.equal(spec.terminationGracePeriodSeconds, 80 + seconds[0])
  }
})

t.test('Prometheus is optional', { skip }, async (t) => {
  t.notOk(render()['PrometheusRule/shop'])
  const objects = render('--set', 'prometheus.enabled=true,prometheus.labels.release=monitoring')
  const { metadata, spec } = objects['PrometheusRule/shop']
  t.equal(metadata.labels.release, 'monitoring')
  const file = `${t.testdir({ 'rules.json': JSON.stringify(spec) })}/rules.json`
  const checked = spawnSync('promtool', ['check', 'rules', file], { encoding: 'utf8' })
  t.match(checked, { status: 0, stdout: /SUCCESS: \d\d rules/ })
  const { selector, podMetricsEndpoints } = objects['PodMonitor/shop'].spec
  const pod = objects['StatefulSet/shop'].spec.template
  t.same(selector.matchLabels, pod.metadata.labels)
  t.ok(pod.spec.containers[0].ports.some(({ name }) => name === podMetricsEndpoints[0].port))
})

t.test('only the members get the credentials of the archive', { skip }, async (t) => {
  const objects = render(
    '--set',
    'settings.storage.archive.url=s3://bucket/shop,secrets.archive=s3',
  )
  const { storage } = JSON.parse(objects['ConfigMap/shop-members'].data['member.json'])
  t.same(storage, { folder: '/data/state', sync: 'always', archive: { url: 's3://bucket/shop' } })
  const sourcesOf = (name) =>
    objects[`StatefulSet/${name}`].spec.template.spec.containers[0].envFrom
  t.same(['shop', 'shop-witness'].map(sourcesOf), [[{ secretRef: { name: 's3' } }], undefined])
})
