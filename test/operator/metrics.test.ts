// suite: integration, alone
/**
 * `/metrics`: each metric follows its source and is documented, the output is valid, and each
 * example alert fires only when it should. Most statuses are edited copies of a real one, so that
 * rare states are covered too.
 */

import { spawnSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { serveOperator } from 'hotpair/operator'
import t, { type Test } from 'tap'
import { EventLog } from '#lib/operator/event-log.js'
import { Metrics } from '#lib/operator/metrics.js'
import type { MemberStatus } from '#lib/operator/status.js'
import { undocumented } from '../agree/documents.js'
import { service } from '../cli/statuses.js'
import { echo, nextEvent, open, optionsOf, portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { soon } from '../support/timing.js'
import { answerOf, ask, openServedPair } from './support.js'

const root = new URL('../../../', import.meta.url)

/** Differences from a freshly opened member's status. */
interface Changes extends Partial<Omit<MemberStatus, 'counts'>> {
  readonly counts?: Partial<MemberStatus['counts']>
}

const link = {
  sent: 100,
  heard: 90,
  lost: 10,
  late: 0,
  roundTripMs: { p50: 2, p99: 3, max: 4 },
  jitterMs: { p50: 1, p99: 5, max: 6 },
}

const call = String.raw`kind="command",name="<b>\"\\"`

/** Each metric, what makes it move, and the line that then stands there. */
const provoked: readonly (readonly [changes: Changes, line: string])[] = [
  [{ role: 'fenced' }, 'role{role="fenced"} 1'],
  [{ mode: 'waiting' }, 'mode{mode="waiting"} 1'],
  [{ readiness: { isReady: true, because: '' } }, 'takeover_ready 1'],
  [{ epoch: 7 }, 'epoch 7'],
  [{ counts: { frameNo: 41 } }, 'frame_number 41'],
  [{ counts: { unacknowledged: 3 } }, 'unacknowledged_frames 3'],
  [{ counts: { unacknowledgedMs: 250 } }, 'unacknowledged_seconds 0.25'],
  [{ counts: { lag: 12 } }, 'lag_frames 12'],
  [{ counts: { lagMs: 1_500 } }, 'lag_seconds 1.5'],
  [{ counts: { pending: 4 } }, 'pending_outputs 4'],
  [{ counts: { begun: 2 } }, 'begun_outputs 2'],
  [{ queues: [{ name: 'outbox', used: 1, most: 4 }] }, 'queue_used_ratio{queue="outbox"} 0.25'],
  [{ peer: peer({ silentMs: 40 }) }, 'peer_silence_seconds 0.04'],
  [{ peer: peer({ vouchAgeMs: 600 }) }, 'peer_vouch_age_seconds 0.6'],
  [{ isLinked: true }, 'link_up 1'],
  [{ links: [link] }, 'link_round_trip_seconds{link="0"} 0.002'],
  [{ links: [link] }, 'link_jitter_seconds{link="0"} 0.005'],
  [{ links: [link] }, 'link_lost_ratio{link="0"} 0.1'],
  [{ arbiter: { name: 'etcd', isReachable: false, isRecordLost: false } }, 'arbiter_reachable 0'],
  [
    { certificate: { path: '', validUntil: 5_000, isFailing: false } },
    'certificate_expiry_timestamp_seconds 5',
  ],
  [{ record: { path: '', isFailing: true } }, 'record_failing 1'],
  [{ counts: { suppressed: 9 } }, 'outputs_suppressed_total 9'],
  [{ counts: { repeated: 2 } }, 'outputs_repeated_total 2'],
  [
    { problems: [{ kind: 'clock-offset', member: 'a', message: '' }] },
    'problem{kind="clock-offset"} 1',
  ],
  [{ stateLost: { at: 1, formerHistory: '' } }, 'state_lost 1'],
  [{ storage: { state: 'failing' } }, 'storage_state{state="failing"} 1'],
  [{ storage: { durableFrameNo: 12 } }, 'storage_durable_frame_number 12'],
  [{ storage: { unwrittenFrames: 13 } }, 'storage_unwritten_frames 13'],
  [{ storage: { diskBytes: 14 } }, 'storage_bytes 14'],
  [{ storage: { recovery: { bytes: 1, totalBytes: 4 } } }, 'storage_recovered_ratio 0.25'],
  [{ storage: { loss: { at: 1 } } }, 'storage_loss 1'],
  [
    { storage: { secondCopy: { at: 'witness', tailBytes: 1, quotaBytes: 4 } } },
    'tail_quota_ratio 0.25',
  ],
  [{ storage: { archive: { lagMs: 1_500 } } }, 'archive_lag_seconds 1.5'],
  [{ storage: { archive: { lagMs: 0, gaps: 2 } } }, 'archive_gaps 2'],
  [{ storage: { compactions: 15 } }, 'storage_compactions_total 15'],
  [{ resources: { timers: { used: 7, limit: 9 } } }, 'resource_used{resource="timers"} 7'],
  [{ resources: { timers: { used: 7, limit: 9 } } }, 'resource_limit{resource="timers"} 9'],
  [{ orphanedFrames: 11 }, 'orphaned_frames_total 11'],
  [{ refused: { beats: 5, connections: 0, links: 0 } }, 'refused_total{what="beats"} 5'],
  [{ service }, 'service_used{resource="viewers"} 90'],
  [{ service }, 'service_limit{resource="keys"} 100'],
  [{ service }, 'service_subscriptions 91'],
  [{ service }, 'service_certificate_expiry_timestamp_seconds 1811808000'],
  [{ service }, 'service_events_delivered_total 4000'],
  [
    { service: { ...service, shed: { refused: 3, dropped: 0 } } },
    'service_shed_calls_total{reason="refused"} 3',
  ],
  [{ service }, 'service_refused_total{reason="unauthorized"} 6'],
  [{ service }, `service_calls_total{${call}} 200`],
  [{ service }, `service_call_errors_total{${call}} 3`],
  [{ service }, `service_call_duration_seconds_bucket{le="0.01",${call}} 199`],
  [{ service }, `service_call_duration_seconds_bucket{le="+Inf",${call}} 200`],
  [{ service }, `service_call_duration_seconds_sum{${call}} 0.5`],
]

/** Events, and the line that stands there after two of them. */
const emitted: readonly (readonly [event: Readonly<Record<string, unknown>>, line: string])[] = [
  [{ type: 'takeover', verdict: 'hung', inDoubt: [] }, 'takeovers_total{verdict="hung"} 2'],
  [{ type: 'switchover', outcome: 'timeout' }, 'switchovers_total{outcome="timeout"} 2'],
  [{ type: 'resync', reason: 'gap' }, 'resyncs_total{reason="gap"} 2'],
  [{ type: 'reunion', outcome: 'yields' }, 'reunions_total{outcome="yields"} 2'],
  [
    { type: 'fault', error: Object.assign(new Error('no'), { code: 'ERR_HOTPAIR_DELIVER' }) },
    'faults_total{code="ERR_HOTPAIR_DELIVER"} 2',
  ],
]

function peer(changes: Partial<NonNullable<MemberStatus['peer']>>): MemberStatus['peer'] {
  return { role: 'standby', epoch: 1, condition: 'alive', silentMs: 0, vouchAgeMs: 0, ...changes }
}

/** Metrics of a member that is played by hand, asked over HTTP. */
async function played(t: Test) {
  const member = await open(t, optionsOf('a', await portsOfPair(), echo([])))
  const operator = await serveOperator(member, { listen: '127.0.0.1:0' })
  const plain = await answerOf<MemberStatus>(ask(operator, '/status?only=self'))
  await operator.close()
  await member.close()
  const events = new EventEmitter()
  let status = plain
  // The event log needs only an emitter.
  const eventLog = new EventLog(events as unknown as ConstructorParameters<typeof EventLog>[0], 'a')
  const metrics = new Metrics(eventLog, () => status)
  const server = createServer((_, response) => void metrics.respond(response)).listen(
    0,
    '127.0.0.1',
  )
  t.teardown(() => server.close())
  await once(server, 'listening')
  const address = server.address()
  const port = typeof address === 'object' ? address?.port : 0
  const read = async ({ counts, ...changes }: Changes = {}) => {
    status = { ...plain, ...changes, counts: { ...plain.counts, ...counts } }
    const text = await (await fetch(`http://127.0.0.1:${port}/`)).text()
    // Two labels stand on every line.
    return text.replaceAll(',pair="test",member="a"', '').replaceAll('{pair="test",member="a"}', '')
  }
  return { events, read }
}

t.test('each metric follows what it is named for', async (t) => {
  const { events, read } = await played(t)
  const before = await read()
  t.match(
    before,
    'hotpair_faults_total{code="ERR_HOTPAIR_DELIVER"} 0',
    'the first fault is an increase',
  )
  const seen = new Set<string>()
  const check = (line: string, text: string) => {
    const full = `hotpair_${line}`
    t.notOk(before.split('\n').includes(full), `not yet: ${full}`)
    t.ok(text.split('\n').includes(full), full)
    seen.add(full.replace(/(_bucket)?[{ ].*$/, ''))
  }
  for (const [changes, line] of provoked) check(line, await read(changes))
  for (const [event, line] of emitted) {
    events.emit(String(event['type']), event)
    events.emit(String(event['type']), event)
    check(line, await read())
  }
  const all = await read({ service: { ...service, liveLagMs: 2_500 } })
  check('service_live_lag_seconds 2.5', all)
  t.notMatch(all, /^# TYPE \w+(?<!_total) counter/m, 'only totals are counters')
  promtool(t, ['check', 'metrics'], all)
  const named = [...all.matchAll(/^# TYPE (\w+) /gm)].map(([, name = '']) => name)
  t.same(
    named.filter((name) => !seen.has(name)),
    [],
    'none is left out',
  )
  t.same(undocumented(named), [], 'every metric is documented')
})

t.test('an unknown value is omitted, not 0', async (t) => {
  const { read } = await played(t)
  const text = await read()
  for (const name of ['peer_silence_seconds', 'arbiter_reachable', 'record_failing', 'service_']) {
    t.notMatch(text, new RegExp(`^hotpair_${name}`, 'm'))
  }
})

t.test('a takeover of a real pair is counted, and promtool accepts the output', async (t) => {
  const { b, first, second } = await openServedPair(t)
  const paired = await (await ask(b, '/metrics')).text()
  t.match(paired, /^hotpair_takeover_ready\{pair="test",member="b"\} 1$/m)
  t.match(paired, /^hotpair_peer_silence_seconds\{.*\} [01]\.\d+$/m, 'in seconds')
  const takeover = nextEvent(second, 'takeover')
  await first.close()
  await soon(takeover, 'b takes over')
  const alone = await (await ask(b, '/metrics')).text()
  t.match(alone, /^hotpair_takeover_ready\{.*\} 0$/m)
  t.match(alone, /^hotpair_takeovers_total\{verdict="[a-z-]+".*\} 1$/m)
  promtool(t, ['check', 'metrics'], alone)
})

const healthy = {
  'hotpair_role{role="primary",pair="x",member="a"}': '1+0x120',
  'hotpair_role{role="primary",pair="x",member="b"}': '0+0x120',
  'hotpair_takeover_ready{pair="x",member="a"}': '1+0x120',
  'hotpair_takeover_ready{pair="x",member="b"}': '1+0x120',
  'hotpair_takeovers_total{verdict="hung",pair="x",member="a"}': '0+0x120',
  'hotpair_reunions_total{outcome="yields",pair="x",member="a"}': '0+0x120',
  'hotpair_orphaned_frames_total{pair="x",member="a"}': '0+0x120',
  'hotpair_resyncs_total{reason="gap",pair="x",member="a"}': '0+0x120',
  'hotpair_faults_total{code="ERR_HOTPAIR_DELIVER",pair="x",member="a"}': '0+0x120',
  'hotpair_queue_used_ratio{queue="outbox",pair="x",member="a"}': '0.1+0x120',
  'hotpair_arbiter_reachable{pair="x",member="a"}': '1+0x120',
  'hotpair_record_failing{pair="x",member="a"}': '0+0x120',
  'hotpair_service_used{resource="keys",pair="x"}': '100+0x120',
  'hotpair_service_limit{resource="keys",pair="x"}': '100+0x120',
  'hotpair_service_used{resource="effects",pair="x"}': '10+0x120',
  'hotpair_service_limit{resource="effects",pair="x"}': '100+0x120',
  'hotpair_service_calls_total{name="add",pair="x"}': '0+10x120',
  'hotpair_service_call_errors_total{name="add",pair="x"}': '0+1x120',
  'hotpair_service_calls_total{pair="x"}': '0+10x120',
  'hotpair_service_call_errors_total{pair="x"}': '0+10x120',
  'hotpair_resource_used{resource="stallMs",pair="x"}': '100+0x120',
  'hotpair_resource_limit{resource="stallMs",pair="x"}': '1000+0x120',
  'hotpair_archive_lag_seconds{pair="x",member="a"}': '1+0x120',
  'hotpair_archive_gaps{pair="x",member="a"}': '1+0x120',
  // The test's clock begins in 1970.
  'hotpair_certificate_expiry_timestamp_seconds{pair="x",member="a"}': '10000000+0x120',
  'hotpair_problem{kind="keys-full",pair="x",member="a"}': '0+0x120',
  'up{job="hotpair",instance="a:7480"}': '1+0x120',
}

/** Which series, otherwise than when all is well, raises which alert. */
const alarms: Readonly<Record<string, readonly [series: keyof typeof healthy, values: string]>> = {
  HotpairNobodyRules: ['hotpair_role{role="primary",pair="x",member="a"}', '0+0x120'],
  HotpairTwoRule: ['hotpair_role{role="primary",pair="x",member="b"}', '1+0x120'],
  HotpairMemberUnseen: ['up{job="hotpair",instance="a:7480"}', '0+0x120'],
  HotpairNoStandby: ['hotpair_takeover_ready{pair="x",member="a"}', '0+0x120'],
  HotpairTakeover: ['hotpair_takeovers_total{verdict="hung",pair="x",member="a"}', '0x100 1x20'],
  HotpairSplit: ['hotpair_reunions_total{outcome="yields",pair="x",member="a"}', '0x100 1x20'],
  HotpairFramesLost: ['hotpair_orphaned_frames_total{pair="x",member="a"}', '0x100 40x20'],
  HotpairLosesStep: ['hotpair_resyncs_total{reason="gap",pair="x",member="a"}', '0x60 3x30 5x30'],
  HotpairFault: [
    'hotpair_faults_total{code="ERR_HOTPAIR_DELIVER",pair="x",member="a"}',
    '0x100 1x20',
  ],
  HotpairProblem: ['hotpair_problem{kind="clock-offset",pair="x",member="a"}', '1+0x120'],
  HotpairMemoryHigh: ['hotpair_problem{kind="heap-high",pair="x",member="a"}', '1+0x120'],
  HotpairStallNearLimit: ['hotpair_resource_used{resource="stallMs",pair="x"}', '800+0x120'],
  HotpairStateLost: ['hotpair_state_lost{pair="x",member="a"}', '_x100 1x20'],
  HotpairBoundNear: ['hotpair_queue_used_ratio{queue="outbox",pair="x",member="a"}', '0.9+0x120'],
  HotpairArbiterGone: ['hotpair_arbiter_reachable{pair="x",member="a"}', '0+0x120'],
  HotpairRecordFailing: ['hotpair_record_failing{pair="x",member="a"}', '1+0x120'],
  HotpairArchiveBehind: ['hotpair_archive_lag_seconds{pair="x",member="a"}', '0+15x120'],
  HotpairArchiveGap: ['hotpair_archive_gaps{pair="x",member="a"}', '1x60 2x60'],
  HotpairServiceFull: ['hotpair_problem{kind="keys-full",pair="x",member="a"}', '1+0x120'],
  HotpairServiceLimitNear: ['hotpair_service_used{resource="effects",pair="x"}', '90+0x120'],
  HotpairCallsFailing: ['hotpair_service_call_errors_total{name="add",pair="x"}', '0+9x120'],
  HotpairCertificateEnds: [
    'hotpair_certificate_expiry_timestamp_seconds{pair="x",member="a"}',
    '600000+0x120',
  ],
}

t.test('each alert is raised by what it is named for, and by nothing else', async (t) => {
  const rules = fileURLToPath(new URL('examples/prometheus/hotpair.rules.yml', root))
  const names = [...readFileSync(rules, 'utf8').matchAll(/^ +- alert: (\w+)$/gm)]
  t.same(Object.keys(alarms).sort(), names.map(([, name]) => name).sort(), 'none is left out')
  t.same(undocumented(Object.keys(alarms)), [], 'every alert is documented')
  const firing = 'count by (alertname) (ALERTS{alertstate="firing"})'
  const scene = (changes: Record<string, string>, alert?: string) => ({
    interval: '15s',
    input_series: Object.entries({ ...healthy, ...changes }).map(([series, values]) => ({
      series,
      values,
    })),
    promql_expr_test: [
      {
        expr: firing,
        eval_time: '29m',
        exp_samples: alert ? [{ labels: `{alertname="${alert}"}`, value: 1 }] : [],
      },
    ],
  })
  const scenes = Object.entries(alarms).map(([alert, [series, values]]) =>
    scene({ [series]: values }, alert),
  )
  const folder = temporaryFolder(t)
  const file = join(folder, 'test.yml')
  // JSON is YAML.
  const tests = { rule_files: [rules], evaluation_interval: '15s', tests: [scene({}), ...scenes] }
  writeFileSync(file, JSON.stringify(tests))
  promtool(t, ['test', 'rules', file])
})

/** Runs Debian's `promtool`; CI installs it, elsewhere it may be missing. */
function promtool(t: Test, args: readonly string[], input?: string): void {
  const { error, status, stdout, stderr } = spawnSync('promtool', args, { input, encoding: 'utf8' })
  if (error !== undefined && process.env['CI'] === undefined) {
    return void t.pass('promtool', { skip: 'apt-get install prometheus' })
  }
  t.equal(error, undefined)
  t.equal(status, 0, `promtool ${args[0]} ${args[1]}`, { diagnostic: status !== 0, stdout, stderr })
  // It warns by text alone.
  if (input !== undefined) t.equal(stdout + stderr, '')
}
