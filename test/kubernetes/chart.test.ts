/** What the chart renders for values that the test cluster does not run. */

import { spawnSync } from 'node:child_process'
import t from 'tap'
import { packageVersion } from '#lib/operator/version.js'
import { chart, helm, objectsOf, skip } from './helm.js'

const required = ['--set', 'image=shop:1,module=shop.mjs']
const render = (...args: string[]) => objectsOf('shop', [...required, ...args])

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
  t.equal(spec.terminationGracePeriodSeconds, 180)
  const plain = render('--namespace', 'live')['StatefulSet/shop'].spec.template.metadata
  t.notSame(metadata.annotations, plain.annotations)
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
