/**
 * An observer follows and reports when it would have taken over, but never becomes primary. It
 * announces itself as empty, so nobody waits for its state.
 */

import t from 'tap'
import type { CoreInput } from '#lib/core/event.js'
import { brokenInvariant } from '#lib/core/invariants.js'
import { presenceOf } from '#lib/core/presence.js'
import type { CoreConfig, State } from '#lib/core/state.js'
import { step } from '#lib/core/step.js'
import {
  b,
  baseEpoch,
  eventOf,
  history,
  loading,
  other,
  peer,
  presence,
  primary,
  primaryPresence,
  standby,
  starting,
} from './states.js'

const observer: CoreConfig = { ...b, isObserver: true }
const following = loading({ phase: 'catching-up', hasState: true, standsIn: 'ready' })
const gone: CoreInput = { type: 'found', incarnation: other, verdict: 'process-gone' }
const hung: CoreInput = { type: 'hung', incarnation: other, frameNo: 7 }

function decide(state: State, input: CoreInput) {
  return step(state, eventOf(input), observer)
}

t.test('an observer reports the loss of its primary, and is empty again', (t) => {
  const { state, effects } = decide(following, gone)
  t.match(state, { role: 'starting', draw: 1n })
  t.strictSame(effects[0], { type: 'emit-observed', verdict: 'process-gone', epoch: baseEpoch })
  t.equal(presenceOf(following, observer).isBlank, true)
  t.equal(presenceOf(following, b).isBlank, false)
  t.end()
})

t.test('a primary that hangs is told of, and followed on', (t) => {
  const { state, effects } = decide(following, hung)
  t.equal(state.role, 'loading')
  t.strictSame(effects, [{ type: 'emit-observed', verdict: 'hung', epoch: baseEpoch }])
  const inAnother: CoreInput = { type: 'hung', incarnation: other, frameNo: 8 }
  t.strictSame(decide(state, inAnother).effects, [], 'once, whatever comes of it')
  t.notOk(decide(state, gone).effects.some(({ type }) => type === 'emit-observed'))
  const round = decide(state, { type: 'vouched', incarnation: other }).state
  t.match(decide(round, hung).effects, [{ type: 'emit-observed' }], 'and again the next time')
  const hangs = loading({ peer: peer(primaryPresence(), { hungIn: 7 }) })
  const recovered = decide(hangs, { type: 'vouched', incarnation: other })
  t.match(recovered.state, { standsIn: undefined, peer: { hungIn: undefined } })
  t.strictSame(decide(loading(), hung).effects, [], 'one that still loads says nothing')
  t.end()
})

t.test('a primary that has ended in order would have been taken over', (t) => {
  const announced = presence({ role: 'stopped', epoch: baseEpoch, renounced: baseEpoch })
  const heard: CoreInput = { type: 'heard', incarnation: other, presence: announced, answered: 1n }
  const { effects } = decide(following, heard)
  t.match(effects[0], { type: 'emit-observed', verdict: 'renounced' })
  t.end()
})

t.test('an observer stands in for a standby once it holds a state', (t) => {
  const installed: CoreInput = { type: 'load-installed', epoch: baseEpoch, history }
  t.match(decide(loading(), installed).state, { standsIn: 'ready' })
  const reported = { ...following, standsIn: 'told' as const }
  t.match(decide(reported, installed).state, { standsIn: 'told' }, 'a later load changes nothing')
  t.end()
})

t.test('an observer reports nothing where a standby would halt at a suspect frame', (t) => {
  const halting: CoreConfig = { ...observer, onSuspect: 'halt' }
  t.strictSame(step(following, eventOf(hung), halting).effects, [])
  const amidNone: CoreInput = { type: 'hung', incarnation: other, frameNo: 0 }
  t.match(step(following, eventOf(amidNone), halting).effects, [{ verdict: 'hung' }])
  t.end()
})

t.test('after a stall of its own it trusts no older word', (t) => {
  const awoken = { ...following, distrustsBefore: 5n }
  const isReported = (input: CoreInput, config: CoreConfig, from: State = awoken) =>
    step(from, eventOf(input), config).effects.some(({ type }) => type === 'emit-observed')
  t.equal(isReported(gone, observer), false)
  const arbitrated = { ...observer, hasArbiter: true }
  t.equal(isReported(gone, arbitrated), true, 'a standby would ask the arbiter')
  const announced = presence({ role: 'stopped', epoch: baseEpoch, renounced: baseEpoch })
  const ended: CoreInput = { type: 'heard', incarnation: other, presence: announced, answered: 1n }
  t.equal(isReported(ended, arbitrated), false, 'the word that it ended may be older')

  const hangs = { ...awoken, peer: peer(primaryPresence(), { hungIn: 7 }) }
  const asPrimary = { ...ended, presence: primaryPresence() }
  t.equal(isReported(asPrimary, observer, hangs), false)
  t.equal(isReported({ ...asPrimary, answered: 6n }, observer, hangs), true, 'it hangs still')
  t.end()
})

t.test('an observer that could take over violates an invariant', (t) => {
  const sentence = 'an observer is primary or standby'
  t.equal(brokenInvariant(following, standby(), observer), sentence)
  t.equal(brokenInvariant(following, primary(), observer), sentence)
  t.end()
})

t.test('nobody waits for it: the peer begins when its start window is over', (t) => {
  const announced = [presenceOf(following, observer), presenceOf(starting({ draw: 1n }), observer)]
  for (const each of announced) {
    const from = starting({ peer: peer(each) })
    const heard: CoreInput = { type: 'heard', incarnation: other, presence: each, answered: 1n }
    t.match(step(from, eventOf(heard), b), {
      state: { phase: 'listening' },
      effects: { length: 0 },
    })
    t.match(step(from, eventOf({ type: 'timer', name: 'start' }), b).state, { role: 'primary' })
    const effects = step(from, eventOf(gone), b).effects.map(({ type }) => type)
    t.same(effects, ['announce'], 'its exit does not restart the start window')
    const waiting = step({ ...from, phase: 'waiting' }, eventOf(heard), b)
    t.match(waiting.effects, [{ type: 'set-timer', name: 'start' }], 'its former self has ended')
  }
  t.end()
})

t.test('an observer begins no history, and loses each tie-break', (t) => {
  t.match(decide(starting({ draw: 1n }), { type: 'timer', name: 'start' }).state, {
    role: 'starting',
    phase: 'waiting',
  })
  const drawing = presence({ role: 'starting', draw: 9n, drawEcho: 1n })
  const state = starting({ draw: 1n, peer: peer(drawing) })
  const heard: CoreInput = { type: 'heard', incarnation: other, presence: drawing, answered: 1n }
  t.match(decide(state, heard).state, { role: 'starting', phase: 'waiting' })
  const woken = decide(starting({ draw: 7n }), { type: 'stalled', seq: 5n }).state
  t.match(woken, { role: 'starting', draw: 1n })
  t.end()
})
