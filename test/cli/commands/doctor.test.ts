/** The diagnosis of `hotpair doctor`: faults, the limiting factor, and the printed report. */

import t from 'tap'
import { doctorText } from '#lib/cli/commands/doctor.js'
import {
  type Diagnosis,
  diagnose,
  type Hosts,
  type MeasuredHost,
} from '#lib/cli/commands/doctor-analysis.js'
import { fc } from '../../support/fast-check.js'
import { deadLink, hostsOf, linkOf, spans } from '../hosts.js'

const defaults = { heartbeatMs: 100, windowMs: 500, hangAfterMs: 500 }
const diagnosisFor = (hosts: Hosts, present = defaults) => diagnose('line-4', present, hosts)
const far = hostsOf({ links: [linkOf(61, 3.1, 18)] }, { links: [linkOf(58, 3.2, 17)] })

t.test('the full report', async (t) => {
  const text = `OK  line-4: safe with heartbeatMs 100, windowMs 500, hangAfterMs 500
longer than needed: heartbeatMs, windowMs
recommended: heartbeatMs 25, windowMs 125, hangAfterMs 500
limiting factor: a round trip takes 18 ms
to apply: edit both settings files, then restart one member at a time

member a (10 min)               p50        p99        max    samples
  round trip                  18 ms     0.3 ms     144 ms      6,000
  UDP jitter                 0.2 ms     0.3 ms     3.1 ms      6,000
  TCP jitter                 0.2 ms     0.3 ms     240 ms      6,000
  heartbeat gap              0.2 ms     0.3 ms     100 ms      6,000
  heartbeat thread delay     0.2 ms     0.3 ms     0.2 ms      6,000
  event loop stall           0.2 ms     0.3 ms      12 ms     59,000
member b (10 min)               p50        p99        max    samples
  round trip                  17 ms     0.3 ms     136 ms      6,000
  UDP jitter                 0.2 ms     0.3 ms     3.2 ms      6,000
  TCP jitter                 0.2 ms     0.3 ms     240 ms      6,000
  heartbeat gap              0.2 ms     0.3 ms     100 ms      6,000
  heartbeat thread delay     0.2 ms     0.3 ms     0.2 ms      6,000
  event loop stall           0.2 ms     0.3 ms      12 ms     59,000

                     a                              b
UDP loss             61 of 6,000                    58 of 6,000
real-time priority   yes                            yes
CPUs                 2, 34 % busy, 0.1 % steal      2, 34 % busy, 0.1 % steal
pressure             CPU 3.1 %, memory 0 %, I/O ?   CPU 3.1 %, memory 0 %, I/O ?
memory               91.9 MB of 25.3 GB             91.9 MB of 25.3 GB
Node.js              20.20.2                        20.20.2`
  t.equal(doctorText(diagnosisFor(far)), text)
})

t.test('the limiting factor is named', async (t) => {
  const limits = (a: Partial<MeasuredHost>, b: Partial<MeasuredHost> = {}) => {
    const { isHealthy, advice, limitedBy } = diagnosisFor(hostsOf(a, b))
    return [isHealthy, advice?.windowMs, advice?.hangAfterMs, limitedBy]
  }
  t.same(limits({}), [true, 50, 500, undefined])
  const late = { latenessMs: spans(60) }
  t.same(limits({}, late), [true, 300, 500, 'the heartbeat thread of b woke 60 ms late'])
  // A gap of two intervals is one lost heartbeat, which counts as loss rather than delay.
  t.same(limits({ silenceMs: spans(200) }), [true, 50, 500, undefined])
  t.same(limits({ silenceMs: spans(260) }), [true, 300, 500, 'a received no heartbeat for 260 ms'])
  const early = { links: [linkOf(0, 70, 1)] }
  t.same(limits(early), [true, 400, 500, 'heartbeat jitter at a reached 70 ms'])
  const lossy = { links: [linkOf(0, 1, 1), linkOf(3_000, 1, 1)] }
  t.same(limits(lossy), [false, 750, 750, 'link 2 to a loses 50 % of heartbeats'])
  const ordinary = 'a heartbeat thread has no real-time priority'
  t.same(limits({}, { isRealtime: false }), [true, 250, 500, ordinary])
  const short = { tookMs: 30_000 }
  t.same(limits(short), [
    true,
    250,
    500,
    'shorter settings need a measurement of at least 10 minutes',
  ])
  const busy = { loopMs: spans(310) }
  t.same(limits({}, busy), [false, 50, 1_000, 'the event loop of b stalled for 310 ms'])
})

t.test('current settings that are too tight, or longer than needed', async (t) => {
  // As measured with a heartbeat every 10 ms.
  const often = { silenceMs: spans(34) }
  const near = hostsOf({ ...often, links: [linkOf(61, 3.1, 18)] }, often)
  const tight = diagnosisFor(near, { heartbeatMs: 10, windowMs: 30, hangAfterMs: 30 })
  const wrong = [
    'windowMs is 30, but heartbeatMs 10 needs at least 79',
    'hangAfterMs is 30, but must be at least 36',
  ]
  t.match(tight, { isHealthy: false, wrong, slow: { length: 0 } })
  const lines = doctorText(tight).split('\n').slice(0, 3)
  const third = 'recommended: heartbeatMs 25, windowMs 125, hangAfterMs 500'
  t.same(lines, [`FAIL  line-4: ${wrong[0]}`, `      ${wrong[1]}`, third])

  const slow = { heartbeatMs: 50, windowMs: 500, hangAfterMs: 5_000 }
  t.match(diagnosisFor(far, slow), {
    isHealthy: true,
    wrong: { length: 0 },
    slow: ['windowMs', 'hangAfterMs'],
  })
  const fast = { heartbeatMs: 10, windowMs: 50, hangAfterMs: 500 }
  const ordinary = hostsOf({ ...often, isRealtime: false }, often)
  t.match(diagnosisFor(ordinary, fast), {
    wrong: ['windowMs is 50, but heartbeatMs 10 needs at least 100'],
  })
})

t.test('faults and warnings of the hosts', async (t) => {
  const messages = (a: Partial<MeasuredHost>) => {
    const { wrong, unusual } = diagnosisFor(hostsOf(a))
    return [...wrong, ...unusual]
  }
  t.same(messages({ links: [linkOf(0, 1, 1), deadLink] }), ['a receives no heartbeats on link 2'])
  t.same(messages({ processors: { count: 2, busy: 1, stolen: 0.04 } }), [
    'the host of a has 4 % CPU steal',
  ])
  t.same(messages({ waited: { cpu: 1, memory: 0.02, io: 1 } }), [
    'the host of a is short of memory',
  ])
  t.same(messages({ memory: { usedBytes: 1, mostBytes: 2, swappedBytes: 3e6 } }), [
    'a has 3.0 MB swapped out',
  ])
  t.same(messages({ memory: { usedBytes: 95, mostBytes: 100, swappedBytes: undefined } }), [
    'a uses 95 % of its memory limit',
  ])
  t.same(messages({ aheadMs: -3_600_000 }), ["the hosts' clocks differ by 1 h 0 min"])
  t.same(messages({ isRealtime: false }), ['the heartbeat thread of a has no real-time priority'])
  t.same(messages({ isRealtime: false, realtimeLimit: 0 }), [
    'the heartbeat thread of a has no real-time priority; allow it with LimitRTPRIO=1',
  ])
})

t.test('one host cannot be measured, or no heartbeats arrive', async (t) => {
  const { a } = hostsOf()
  const half = diagnosisFor({ a, b: { unseen: 'connection refused' } })
  t.match(half, { isHealthy: false, advice: undefined, slow: { length: 0 } })
  t.same(half.wrong, ['cannot measure member b: connection refused'])
  t.match(doctorText(half), /^FAIL {2}line-4: cannot measure member b: .*\n\nmember a \(10 min\)/s)
  const dead = diagnosisFor(hostsOf({ links: [deadLink] }, { links: [deadLink] }))
  t.match(dead, { isHealthy: false, advice: undefined, slow: { length: 0 } })
  t.same(dead.wrong, ['a receives no heartbeats on link 1', 'b receives no heartbeats on link 1'])
})

t.test('if no settings are safe, the cause is named', async (t) => {
  const wrong = (a: Partial<MeasuredHost>) => diagnosisFor(hostsOf(a)).wrong
  const messages = (what: string) => [`no settings are safe: ${what}`]
  t.same(wrong({ silenceMs: spans(60_000) }), messages('a received no heartbeat for 1 min'))
  t.same(wrong({ loopMs: spans(240_000) }), messages('the event loop of a stalled for 4 min'))
  const { udp, ...rest } = linkOf(5_999, 1, 1)
  const lost = messages('the link to a loses 100 % of heartbeats')
  t.same(wrong({ links: [{ ...rest, udp, tcp: udp }] }), lost)
  // With UDP blocked, the retransmission delay of TCP counts.
  t.same(wrong({ links: [{ ...rest, udp: deadLink.udp }] }), [
    'windowMs is 500, but heartbeatMs 100 needs at least 880',
  ])
})

t.test('a host that does worse never leads to tighter settings', async () => {
  const long = fc.double({ min: 0, max: 400, noNaN: true })
  const lost = fc.integer({ min: 0, max: 5_999 })
  const numbers = fc.record({
    lost,
    jitter: long,
    trip: long,
    silence: long,
    late: long,
    loop: long,
  })
  type Numbers = typeof numbers extends fc.Arbitrary<infer Value> ? Value : never
  const of = ({ lost, jitter, trip, silence, late, loop }: Numbers): Diagnosis =>
    diagnosisFor(
      hostsOf(
        { links: [linkOf(lost, jitter, trip)], silenceMs: spans(silence) },
        { latenessMs: spans(late), loopMs: spans(loop) },
      ),
    )
  await fc.assert(
    fc.property(
      numbers,
      fc.constantFrom<keyof Numbers>('lost', 'jitter', 'trip', 'silence', 'late', 'loop'),
      long,
      (one, key, more) => {
        const better = of(one)
        const worse = of({ ...one, [key]: Math.min(5_999, one[key] + Math.round(more)) })
        if (worse.advice === undefined) return !worse.isHealthy
        const {
          heartbeatMs = Infinity,
          windowMs = Infinity,
          hangAfterMs = Infinity,
        } = better.advice ?? {}
        const isNoTighter =
          worse.advice.heartbeatMs >= heartbeatMs &&
          worse.advice.windowMs >= windowMs &&
          worse.advice.hangAfterMs >= hangAfterMs
        return isNoTighter && (better.isHealthy || !worse.isHealthy)
      },
    ),
    { numRuns: 2_000 },
  )
})
