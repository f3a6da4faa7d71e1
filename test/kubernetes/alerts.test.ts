// suite: full
/** The chart's alerts among other releases. test/operator/metrics.test.ts tests each rule's condition. */

import { spawnSync } from 'node:child_process'
import t from 'tap'
import { render, skip } from './helm.js'

const rules = () =>
  render('--namespace', 'live', '--set', 'prometheus.enabled=true')['PrometheusRule/shop'].spec

/** One pod for each role. Every pair has the same name. */
const pods = (namespace: string, release: string, ...roles: string[]) =>
  roles.flatMap((role, ordinal) => {
    const target = `job="hotpair",namespace="${namespace}",pod="${release}-${ordinal}"`
    return [
      { series: `up{${target}}`, values: '1x10' },
      {
        series: `hotpair_role{${target},pair="shop",role="primary"}`,
        values: `${Number(role === 'primary')}x10`,
      },
    ]
  })

t.test('every selector is limited to the release', { skip }, async (t) => {
  for (const { alert, expr } of rules().groups.flatMap((group) => group.rules)) {
    const selectors = expr.match(/\b(up|[a-z]+_\w+)\b(?!\()(\{.*?\})?/g)
    for (const each of selectors) t.match(each, /namespace="live",pod=~?"shop-/, alert)
  }
})

t.test('other releases neither raise nor hide an alert', { skip }, async (t) => {
  const others = [
    ...pods('staging', 'shop', 'primary', 'standby'),
    ...pods('live', 'shop-0', 'primary', 'primary'),
  ]
  const missing = (pod: string) => `alertname="HotpairPodMissing",pod="${pod}"`
  const tests = [
    [['primary', 'standby'], []],
    [['fenced', 'standby'], ['alertname="HotpairNobodyRules"']],
    [['primary', 'primary'], ['alertname="HotpairTwoRule"']],
    [['primary'], [missing('shop-1')]],
    [[], [missing('shop-0'), missing('shop-1')]],
  ].map(([roles, alerts]) => ({
    interval: '1m',
    input_series: [...others, ...pods('live', 'shop', ...roles)],
    promql_expr_test: [
      {
        expr: 'count by (alertname, namespace, pod) (ALERTS{alertstate="firing"})',
        eval_time: '5m',
        exp_samples: alerts.map((each) => ({ labels: `{${each},namespace="live"}`, value: 1 })),
      },
    ],
  }))
  const cwd = t.testdir({
    'rules.json': JSON.stringify(rules()),
    'test.json': JSON.stringify({ rule_files: ['rules.json'], tests }),
  })
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', 'test.json'], {
    cwd,
    encoding: 'utf8',
  })
  t.equal(status, 0, 'promtool', { stdout, stderr })
})
