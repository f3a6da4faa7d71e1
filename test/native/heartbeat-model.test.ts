// suite: quick, alone
/** The simulator's `SimHeartbeat` and the C++ heartbeat thread agree after each step of a trace. */

import assert from 'node:assert/strict'
import t from 'tap'
import { seededRandom } from '#lib/testing/simulate-pair.js'
import { crashAgeMs } from '#lib/unit/unit.js'
import { growthAgeMs } from '#lib/util/heartbeat-stall.js'
import {
  type Presence,
  runModel,
  runNative,
  type State,
  type Step,
  self,
  type Timing,
} from './heartbeat-twins.js'

const [standby, primary] = [2, 3]
const usual: Timing = [16, 96, 120]
const [heartbeatMs, windowMs, hangAfterMs] = usual
const timings: readonly Timing[] = [usual, [8, 24, 200], [32, 160, 40], [16, 48, 120]]
/** The smallest step in time. All deadlines of `timings` are multiples of twice this. */
const instantMs = 0.5
/** The peer's packets are numbered from the next one, so that older ones exist. */
const firstSeq = 3
/** The C++ may report a stall as 0 until it has lasted for a quarter of the hang limit. */
const maxUnreportedMs = Math.max(...timings.map(([, , limitMs]) => limitMs)) / 4

/** Builds a trace that starts with an open gate and an armed epoch 5. */
class Trace {
  readonly steps: Step[] = []
  peer = 2
  seq = firstSeq
  #timing = usual
  #sinceScheduledMs = 0

  constructor(role = primary) {
    this.add(['open', ...usual, 0], ['announce', role, 5, 0, 0], ['openGate'], ['arm', 5])
  }

  get untilTickMs(): number {
    const [intervalMs] = this.#timing
    return intervalMs - (this.#sinceScheduledMs % intervalMs)
  }

  add(...steps: Step[]): this {
    this.steps.push(...steps)
    return this
  }

  wait(ms: number): this {
    this.#sinceScheduledMs += ms
    return this.add(['wait', ms])
  }

  /** Compares just before `ms` have passed, and then at that time. */
  cross(ms: number): this {
    return this.wait(ms - instantMs).wait(instantMs)
  }

  hear({
    from = this.peer,
    seq = ++this.seq,
    echoOf = self,
    echoStep = this.steps.length - 1,
    stallMs = 0,
    isBusy = false,
    isGone = false,
    presence = [standby, 5, 0, 0] as Presence,
  } = {}): this {
    return this.add(['hear', from, seq, echoOf, echoStep, stallMs, +isBusy, +isGone, ...presence])
  }

  retime(timing: Timing): this {
    if (timing !== this.#timing) this.#sinceScheduledMs = 0
    this.#timing = timing
    return this.add(['retime', ...timing])
  }

  /** Moves the heartbeat to another process. */
  move(known = this.peer): this {
    this.#sinceScheduledMs = 0
    return this.add(['open', ...this.#timing, known], ['announce', primary, 5, 0, 0])
  }

  /**
   * Stops the thread just before a heartbeat, and wakes it `lateMs` after that was due. At other
   * times, the C++ may measure its lateness from a deadline that the model does not have.
   */
  pause(lateMs: number, meanwhile = () => {}): this {
    this.wait(this.untilTickMs - instantMs).add(['stop'])
    this.wait(instantMs + lateMs / 2)
    meanwhile()
    return this.cross(lateMs / 2).add(['wake'])
  }
}

/** The fields whose change must reach the event loop. */
const news = [
  'verdict',
  'peer',
  'peerEpoch',
  'isPeerBusy',
  'stallCount',
  'gateLapses',
  'steppedDownEpoch',
]

/** The fields in which the model may differ after this step. */
function notModelled(real: State, model: State, before: State, wasUnreachable: boolean) {
  // The model judges silence only at its ticks, so it may be later than the C++, but never earlier.
  const awaitsTick = real.verdict === 'unreachable' && real.verdictAtMs > real.tickedAtMs
  return {
    verdict: awaitsTick,
    verdictAtMs: wasUnreachable,
    // The model has no probes, so it cannot tell when they have gone unanswered.
    suspicion:
      real.suspicion === 'suspect' || (real.suspicion === 'late' && real.nowMs > real.tickedAtMs),
    // A needless notification is harmless, and a dead server needs none.
    isNotified:
      real.saidGone || model.isNotified || news.every((key) => model[key] === before[key]),
    // An answer repeats what the thread last saw of the event loop.
    saidBusy: real.saidAnswer,
    saidStallMs: real.saidAnswer || (real.saidStallMs === 0 && model.saidStallMs < maxUnreportedMs),
  }
}

/** Returns the states of the C++. Throws at the first step after which the model differs. */
async function compare({ steps }: Trace): Promise<State[]> {
  const native = runNative(steps)
  const model = await runModel(steps)
  assert.equal(native.length, steps.length)
  let wasUnreachable = false
  for (const [at, real] of native.entries()) {
    wasUnreachable ||= real.verdict === 'unreachable'
    const before = model[steps[at][0] === 'open' ? at : at - 1]
    const skipped = notModelled(real, model[at], before, wasUnreachable)
    const keys = Object.keys(model[at]).filter(
      (key) => model[at][key] !== real[key] && !skipped[key],
    )
    if (keys.length === 0) continue
    const values = keys.map((key) => `${key} is ${model[at][key]}, but ${real[key]} in C++`)
    const last = steps.slice(Math.max(0, at - 11), at + 1).map((step) => step.join(' '))
    assert.fail(`step ${at}: ${values.join('; ')}, after\n${last.join('\n')}`)
  }
  return native
}

const heard = (role = primary) => new Trace(role).wait(3).hear()
/** Ticks are at multiples of 16 ms. */
const heardAt = (ms: number) => new Trace().wait(ms).hear()
const hung = () => heard().add(['stall']).cross(hangAfterMs)
const ask = (role: number, epoch: number, steppedDown = 0) => ({
  presence: [role, epoch, steppedDown, 5] as Presence,
})
const replaced = (presence: Presence, more = {}) =>
  hung()
    .hear(ask(standby, 5))
    .hear({ presence, ...more })
/** A new incarnation echoes a heartbeat of this age. */
const echoAged = (ms: number) => new Trace().wait(ms).hear({ echoStep: 1 })

/** Each trace ends with the given values, so that it is known to reach its threshold. */
const edges: Record<string, readonly [Trace, Partial<State>]> = {
  'an unheard peer': [new Trace().wait(2 * windowMs), { suspicion: 'unheard', verdict: 'none' }],
  'a late peer': [heardAt(8).cross(1.5 * heartbeatMs), { suspicion: 'late' }],
  'an almost late peer': [heardAt(8.5).wait(23.5), { suspicion: 'alive' }],
  'a window of silence': [heardAt(16).cross(windowMs), { verdict: 'unreachable' }],
  'almost a window of silence': [heardAt(0.5).wait(95.5), { verdict: 'none' }],
  'silence after a move': [heard().move().cross(windowMs), { verdict: 'unreachable' }],
  'silence of a hung peer': [
    heardAt(16).hear({ stallMs: hangAfterMs }).cross(windowMs),
    { verdict: 'unreachable' },
  ],
  'a shorter window': [heard().wait(5).retime(timings[1]).cross(24), { verdict: 'unreachable' }],
  'a longer interval': [heard().wait(25).retime(timings[2]), { suspicion: 'alive' }],
  'tolerated lateness': [heardAt(16).pause(2).cross(78), { verdict: 'unreachable' }],
  'discounted lateness': [heardAt(16).pause(3).wait(77), { verdict: 'none' }],
  'a pause within the gate': [heard().pause(63), { isGateOpen: 1, gateLapses: 0 }],
  'a pause as long as the gate': [heard().pause(64), { isGateOpen: 0, gateLapses: 1 }],
  'a pause within the window': [heard().pause(windowMs - 1), { stallCount: 0 }],
  'a pause of a window': [heard().pause(windowMs), { stallCount: 1, verdict: 'none' }],
  'a stall of the peer': [heard().hear({ stallMs: hangAfterMs - 1 }), { verdict: 'none' }],
  'a hang of the peer': [heard().hear({ stallMs: hangAfterMs }), { verdict: 'hung' }],
  'a lower hang limit': [
    heard().retime(timings[2]).wait(39.5).hear({ stallMs: 40 }).wait(0.5).hear({ stallMs: 40 }),
    { verdict: 'hung', verdictAtMs: 1_043 },
  ],
  'a hung newcomer': [
    heard().hear({ stallMs: 999 }).wait(30).hear({ from: 3, stallMs: 999 }),
    { verdict: 'hung', verdictAtMs: 1_033 },
  ],
  'an old echo after a move': [heard().wait(97).move().hear({ echoStep: 5 }), { heardAtMs: 0 }],
  'a recent echo after a move': [heard().move().wait(5).hear(), { saidAtMs: 1_008 }],
  'a repeated packet': [
    heard()
      .wait(5)
      .hear({ seq: firstSeq + 1 }),
    { heardAtMs: 1_003 },
  ],
  'an echo of another incarnation': [heard().wait(5).hear({ echoOf: 9 }), { heardAtMs: 1_003 }],
  'an echo as old as the window': [echoAged(windowMs), { peer: 2 }],
  'an echo older than the window': [echoAged(windowMs + instantMs), { peer: 0 }],
  'an echo from before the last peer': [
    heard().wait(30).hear({ from: 3, echoStep: 4 }),
    { peer: 2 },
  ],
  'an echo from after the last peer': [
    heard().wait(30).hear({ from: 3, echoStep: 5 }),
    { peer: 3 },
  ],
  'a hang': [hung(), { saidStallMs: hangAfterMs }],
  'a hang after a block': [
    heard().add(['block', 50], ['stall']).cross(50).cross(hangAfterMs),
    { saidStallMs: hangAfterMs },
  ],
  'a request to a standby': [heard(standby).hear(ask(primary, 5)), { steppedDownEpoch: 5 }],
  'a request to a hung primary': [hung().hear(ask(standby, 5)), { steppedDownEpoch: 5 }],
  'a request just before the hang': [
    heard().add(['stall']).wait(119.5).hear(ask(standby, 5)).wait(9),
    { steppedDownEpoch: 0, isGateOpen: 1 },
  ],
  'a request from a primary': [hung().hear(ask(primary, 5)), { steppedDownEpoch: 0 }],
  'a request from another epoch': [hung().hear(ask(standby, 6)), { steppedDownEpoch: 0 }],
  'a request after a step-down': [hung().hear(ask(standby, 5, 5)), { steppedDownEpoch: 0 }],
  'a successor': [replaced([primary, 6, 5, 0]), { isSuperseded: 1 }],
  'a successor in the same epoch': [replaced([primary, 5, 0, 0]), { isSuperseded: 0 }],
  'a successor that has stepped down': [replaced([primary, 6, 6, 0]), { isSuperseded: 0 }],
  'a standby in a later epoch': [replaced([standby, 6, 0, 0]), { isSuperseded: 0 }],
  'a hung successor': [replaced([primary, 6, 0, 0], { stallMs: 999 }), { isSuperseded: 0 }],
}

for (const [name, [trace, expected]] of Object.entries(edges)) {
  t.test(`the model and the C++ agree on ${name}`, async (t) => {
    t.hasStrict((await compare(trace))[trace.steps.length - 1], expected)
  })
}

t.test('a round of probes that times out does not delay the verdict', async (t) => {
  const states = await compare(heard().wait(29).hear({ echoStep: 4 }).wait(windowMs))
  t.match(states.at(-1), { verdict: 'unreachable', stallCount: 0 })
})

/** The known differences: a field, and its last value in the model and in the C++. */
const differences: Record<string, readonly [Trace, keyof State, unknown, unknown]> = {
  'a window that ends between two ticks': [
    heard().wait(windowMs),
    'verdict',
    'none',
    'unreachable',
  ],
  // The model assumes that the connection to the former process has ended.
  'a second process beside a live peer': [heard().wait(14).hear({ from: 3 }), 'peer', 3, 2],
  'a delayed packet of a dead peer': [
    heard().add(['refuse']).hear(),
    'verdict',
    'process-gone',
    'none',
  ],
  // The C++ takes no sequence numbers along, so it accepts a replay that is up to a window old.
  'a replay after a move': [
    heard()
      .wait(5)
      .move()
      .hear({ seq: firstSeq + 1, echoStep: 4 }),
    'heardAtMs',
    0,
    1_008,
  ],
  'an old packet without an echo': [
    heard().wait(5).hear({ seq: firstSeq, echoOf: 0 }),
    'saidAtMs',
    1_003,
    1_008,
  ],
  'a pause in which no heartbeat is due': [
    heard().add(['stop']).wait(5).add(['wake']),
    'saidAtMs',
    1_008,
    1_003,
  ],
}

for (const [name, [{ steps }, key, ...values]] of Object.entries(differences)) {
  t.test(`the model and the C++ differ on ${name}`, async (t) => {
    t.strictSame([(await runModel(steps)).at(-1)[key], runNative(steps).at(-1)[key]], values)
  })
}

function randomTrace(seed: number): Trace {
  const random = seededRandom(seed)
  const below = (count: number) => Math.floor(random() * count)
  const pick = <T>(...values: readonly T[]) => values[below(values.length)]
  const epoch = () => pick(5, 5, 5, 6)
  const presence = (): Presence => [pick(standby, primary), epoch(), pick(0, 0, 5), pick(0, 5, 6)]
  const trace = new Trace(pick(standby, primary))
  const earlierStep = () => Math.max(1, trace.steps.length - 1 - below(12))
  const hear = () => {
    const stallMs = pick(0, 0, 0, 0, 39, 40, 119, 120, 199, 200, crashAgeMs, growthAgeMs)
    const isBusy = stallMs === growthAgeMs || (stallMs === 0 && below(4) === 0)
    const damage = pick<object>(
      ...[{}, {}, {}, {}, { echoStep: earlierStep() }, { echoOf: pick(0, 9) }],
      { seq: trace.seq - below(firstSeq) },
    )
    trace.hear({ stallMs, isBusy, presence: presence(), ...damage })
  }
  const pause = () => trace.pause(2 * pick(1, 2, 4, 8, 1 + below(100)), pick(hear, undefined))
  const outside = () =>
    pick<() => unknown>(
      ...[hear, hear, hear, hear, pause],
      ...[8, 8, 30, 100].map((ms) => () => trace.wait(1 + below(ms))),
    )()
  const stall = () => {
    // In the first quarter of the hang limit, the C++ lets a pause overlap with an announced block.
    if (below(3) === 0) trace.add(['block', below(100)], ['stall']).wait(maxUnreportedMs)
    else trace.add(['block', 0], ['stall'])
    for (let left = below(16); left > 0; left -= 1) outside()
    // The C++ reports the end of a hang when it next wakes, and the model with its next heartbeat.
    trace.add(['resume'], ['announce', ...presence()])
  }
  // Ends a round of probes, in which a refusal would have to wait for the next probe.
  const answered = () => trace.add(['announce', ...presence()]).hear()
  const restart = () => {
    if (below(2) === 0) answered().add(['refuse'])
    else answered().hear({ isGone: true }).wait(1).hear({ isGone: true })
    trace.wait(33 + below(100)).peer += 1
    trace.seq = firstSeq
    trace.hear({ echoOf: 0 }).hear({ stallMs: pick(0, 200) })
  }
  while (trace.steps.length < 200) {
    pick<() => unknown>(
      ...Array(12).fill(outside),
      stall,
      pick(restart, () => answered().add(['reject']).hear()),
      // Before a tick, a longer window could cancel a verdict that only the C++ has reached.
      () => (below(2) ? answered() : trace.wait(trace.untilTickMs)).retime(pick(...timings)),
      () => trace.add(['announce', ...presence()]),
      () => trace.add(['disarm'], ['arm', epoch()], ['openGate']),
      () => trace.add(pick<Step>(['arm', pick(0, 5, 6)], ['disarm'], ['openGate'], ['closeGate'])),
      () => trace.add(['block', pick(0, below(100))]),
    )()
  }
  trace.add(['disarm'], ['block', pick(0, 10)], ['stall'], ['crash'], ['die'])
  for (let left = 10; left > 0; left -= 1) outside()
  return trace
}

const seeds = Number(process.argv[2] ?? 100)
t.test(`the model and the C++ agree on the random traces of seeds 1 to ${seeds}`, async (t) => {
  const states: State[] = []
  for (let seed = 1; seed <= seeds; seed += 1) {
    await compare(randomTrace(seed)).then(
      (more) => states.push(...more),
      (error) => t.fail(`seed ${seed}, ${error.message}`),
    )
  }
  t.ok(states.length > 150 * seeds, `${states.length} steps are compared`)
  t.equal(new Set(states.map(({ verdict }) => verdict)).size, 4)
  for (const key of ['stallCount', 'gateLapses', 'collectedEpoch', 'isSuperseded', 'saidGone'])
    t.ok(states.filter((state) => state[key] > 0).length > 100, `the traces reach ${key}`)
})
