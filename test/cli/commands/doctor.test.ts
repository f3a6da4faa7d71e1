/**
 * What `hotpair doctor` makes of the numbers of two hosts: what is wrong, what limits the settings,
 * and the page that a person reads.
 */

import fc from 'fast-check'
import t from 'tap'
import { doctorText } from '#lib/cli/commands/doctor.js'
import {
  type Diagnosis,
  diagnosisOf,
  type Examined,
  type Hosts,
} from '#lib/cli/commands/doctor-analysis.js'
import { deafLink, hostsOf, linkOf, spans } from '../hosts.js'

const usual = { heartbeatMs: 100, windowMs: 500, hangAfterMs: 500 }
const diagnose = (hosts: Hosts, present = usual) => diagnosisOf('line-4', present, hosts)
const far = hostsOf({ links: [linkOf(61, 3.1, 18)] }, { links: [linkOf(58, 3.2, 17)] })

t.test('all of it as text', async (t) => {
  const text = `OK  line-4 bears heartbeatMs 100, windowMs 500, hangAfterMs 500
needlessly slow: heartbeatMs, windowMs
advice: heartbeatMs 25, windowMs 125, hangAfterMs 500
why not shorter: a round trip takes 18 ms

a, for 10 min                      p50       p99      most        of
round trip                       18 ms    0.3 ms    144 ms     6,000
off its time by UDP             0.2 ms    0.3 ms    3.1 ms     6,000
off its time by TCP             0.2 ms    0.3 ms    240 ms     6,000
nothing heard for               0.2 ms    0.3 ms    100 ms     6,000
beat thread late by             0.2 ms    0.3 ms    0.2 ms     6,000
event loop stood for            0.2 ms    0.3 ms     12 ms    59,000
b, for 10 min                      p50       p99      most        of
round trip                       17 ms    0.3 ms    136 ms     6,000
off its time by UDP             0.2 ms    0.3 ms    3.2 ms     6,000
off its time by TCP             0.2 ms    0.3 ms    240 ms     6,000
nothing heard for               0.2 ms    0.3 ms    100 ms     6,000
beat thread late by             0.2 ms    0.3 ms    0.2 ms     6,000
event loop stood for            0.2 ms    0.3 ms     12 ms    59,000

                      a                                     b
lost by UDP           61 of 6,000                           58 of 6,000
real-time priority    yes                                   yes
processors            2, 34 % at work, 0.1 % taken away     2, 34 % at work, 0.1 % taken away
somebody waited for   processor 3.1 %, memory 0 %, disk ?   processor 3.1 %, memory 0 %, disk ?
memory                91.9 MB of 25.3 GB                    91.9 MB of 25.3 GB
Node.js               20.20.2                               20.20.2`
  t.equal(doctorText(diagnose(far)), text)
})

t.test('what keeps the settings from being shorter is named', async (t) => {
  const limits = (a: Partial<Examined>, b: Partial<Examined> = {}) => {
    const { isWell, advice, limitedBy } = diagnose(hostsOf(a, b))
    return [isWell, advice?.windowMs, advice?.hangAfterMs, limitedBy]
  }
  t.same(limits({}), [true, 50, 500, undefined])
  const late = { latenessMs: spans(60) }
  t.same(limits({}, late), [true, 300, 500, 'the beat thread of b woke 60 ms late'])
  // A silence of two heartbeats is a beat that was lost; the share of those counts by itself.
  t.same(limits({ silenceMs: spans(200) }), [true, 50, 500, undefined])
  t.same(limits({ silenceMs: spans(260) }), [true, 300, 500, 'a heard nothing for 260 ms'])
  const early = { links: [linkOf(0, 70, 1)] }
  t.same(limits(early), [true, 400, 500, 'a beat came to a 70 ms off its time'])
  const lossy = { links: [linkOf(0, 1, 1), linkOf(3_000, 1, 1)] }
  t.same(limits(lossy), [false, 750, 750, 'link 2 to a loses 50 % of the beats'])
  const ordinary = 'a beat thread has no real-time priority'
  t.same(limits({}, { isRealtime: false }), [true, 250, 500, ordinary])
  const short = { tookMs: 30_000 }
  t.same(limits(short), [true, 250, 500, 'ten minutes are the least for shorter ones'])
  const busy = { loopMs: spans(310) }
  t.same(limits({}, busy), [false, 50, 1_000, 'the event loop of b stood still for 310 ms'])
})

t.test('present settings that are too tight, or needlessly slow', async (t) => {
  // What was heard every 10 ms.
  const often = { silenceMs: spans(34) }
  const near = hostsOf({ ...often, links: [linkOf(61, 3.1, 18)] }, often)
  const tight = diagnose(near, { heartbeatMs: 10, windowMs: 30, hangAfterMs: 30 })
  const wrong = [
    'windowMs is 30, and with heartbeatMs 10 must be 79',
    'hangAfterMs is 30, and must be 36',
  ]
  t.match(tight, { isWell: false, wrong, slow: { length: 0 } })
  const lines = doctorText(tight).split('\n').slice(0, 3)
  const third = 'advice: heartbeatMs 25, windowMs 125, hangAfterMs 500'
  t.same(lines, [`MEND  line-4: ${wrong[0]}`, `      ${wrong[1]}`, third])

  const slow = { heartbeatMs: 50, windowMs: 500, hangAfterMs: 5_000 }
  t.match(diagnose(far, slow), {
    isWell: true,
    wrong: { length: 0 },
    slow: ['windowMs', 'hangAfterMs'],
  })
  const fast = { heartbeatMs: 10, windowMs: 50, hangAfterMs: 500 }
  const ordinary = hostsOf({ ...often, isRealtime: false }, often)
  t.match(diagnose(ordinary, fast), {
    wrong: ['windowMs is 50, and with heartbeatMs 10 must be 100'],
  })
})

t.test('what must be mended on the hosts, and what is unusual there', async (t) => {
  const says = (a: Partial<Examined>) => {
    const { wrong, unusual } = diagnose(hostsOf(a))
    return [...wrong, ...unusual]
  }
  t.same(says({ links: [linkOf(0, 1, 1), deafLink] }), ['no beats come to a by link 2'])
  t.same(says({ processors: { count: 2, busy: 1, stolen: 0.04 } }), [
    'other machines take 4 % of the processors of a',
  ])
  t.same(says({ waited: { cpu: 1, memory: 0.02, io: 1 } }), ['the host of a is short of memory'])
  t.same(says({ memory: { usedBytes: 1, mostBytes: 2, swappedBytes: 3e6 } }), [
    '3.0 MB of the memory of a lie on a disk',
  ])
  t.same(says({ memory: { usedBytes: 95, mostBytes: 100, swappedBytes: undefined } }), [
    'a uses 95 % of the memory that it may have',
  ])
  t.same(says({ aheadMs: -3_600_000 }), ['the clocks of the hosts are 1 h 0 min apart'])
  t.same(says({ isRealtime: false }), ['the beat thread of a has no real-time priority'])
  t.same(says({ isRealtime: false, realtimeLimit: 0 }), [
    'the beat thread of a has no real-time priority, which the system does not grant (LimitRTPRIO)',
  ])
})

t.test('one host is not examined, or nothing is heard', async (t) => {
  const { a } = hostsOf()
  const half = diagnose({ a, b: { unseen: 'nobody listens there' } })
  t.match(half, { isWell: false, advice: undefined, slow: { length: 0 } })
  t.same(half.wrong, ['the host of b was not examined: nobody listens there'])
  t.match(doctorText(half), /^MEND {2}line-4: the host of b .*\n\na, for 10 min/s)
  const deaf = diagnose(hostsOf({ links: [deafLink] }, { links: [deafLink] }))
  t.match(deaf, { isWell: false, advice: undefined, slow: { length: 0 } })
  t.same(deaf.wrong, ['no beats come to a by link 1', 'no beats come to b by link 1'])
})

t.test('what no settings bear is said in their place', async (t) => {
  const wrong = (a: Partial<Examined>) => diagnose(hostsOf(a)).wrong
  const says = (what: string) => [`no settings bear this: ${what}`]
  t.same(wrong({ silenceMs: spans(60_000) }), says('a heard nothing for 1 min'))
  t.same(wrong({ loopMs: spans(240_000) }), says('the event loop of a stood still for 4 min'))
  const { udp, ...rest } = linkOf(5_999, 1, 1)
  const lost = says('the link to a loses 100 % of the beats')
  t.same(wrong({ links: [{ ...rest, udp, tcp: udp }] }), lost)
  // Where UDP is kept back, TCP alone must do, and is as late as its system sends again.
  t.same(wrong({ links: [{ ...rest, udp: deafLink.udp }] }), [
    'windowMs is 500, and with heartbeatMs 100 must be 880',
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
    diagnose(
      hostsOf(
        { links: [linkOf(lost, jitter, trip)], silenceMs: spans(silence) },
        { latenessMs: spans(late), loopMs: spans(loop) },
      ),
    )
  fc.assert(
    fc.property(
      numbers,
      fc.constantFrom<keyof Numbers>('lost', 'jitter', 'trip', 'silence', 'late', 'loop'),
      long,
      (one, key, more) => {
        const better = of(one)
        const worse = of({ ...one, [key]: Math.min(5_999, one[key] + Math.round(more)) })
        if (worse.advice === undefined) return !worse.isWell
        const {
          heartbeatMs = Infinity,
          windowMs = Infinity,
          hangAfterMs = Infinity,
        } = better.advice ?? {}
        const isNoTighter =
          worse.advice.heartbeatMs >= heartbeatMs &&
          worse.advice.windowMs >= windowMs &&
          worse.advice.hangAfterMs >= hangAfterMs
        return isNoTighter && (better.isWell || !worse.isWell)
      },
    ),
    { numRuns: 2_000 },
  )
})
