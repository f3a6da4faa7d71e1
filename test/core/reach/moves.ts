/** Binds the model's transitions to a side, in the form that the search runs. */

import type { step } from '#lib/core/step.js'
import { arbiterTransitions, learnWhileLoading, store } from './arbiter.js'
import { faultTransitions } from './faults.js'
import { type Deferred, Model, type Transition } from './model.js'
import { oldCopies } from './old-copies.js'
import { memberTransitions, replaceHeartbeat, settling } from './transitions.js'
import { type Bounds, copyOf, countOf, unitOf, type World } from './world.js'

/** All moves have the same fields, which keeps the inner loop fast. */
export interface Move extends Pick<Transition, 'name' | 'when' | 'run'> {
  readonly id: number
  readonly isOfA: boolean
  readonly isOptional: boolean
  /** See `unitOf`; 0 unless it is a fault. */
  readonly unit: number
  readonly limit: number
  readonly settle: (world: World) => void
  /** This move, preceded by a deferred transition. */
  readonly variants: readonly { readonly deferred: Deferred; readonly combined: Move }[]
}

/** `all` includes the variants, and is indexed by `id`. */
export function movesOf(
  bounds: Bounds,
  decide: typeof step,
): { basic: Move[]; all: Move[]; model: Model } {
  const {
    hasArbiter = false,
    onLoss = 'wait',
    switchovers = 0,
    permitKind,
    hasStaleSolo = false,
  } = bounds
  const model = new Model({
    decide,
    hasArbiter,
    onLoss,
    permitKind,
    hasStaleSolo,
    hasSwitchovers: switchovers > 0,
    hasOldCopies: bounds.oldDisks !== undefined || bounds.oldRecords !== undefined,
    hasRetirements: bounds.hasRetirements ?? false,
    startsUnheard: bounds.startsUnheard ?? false,
  })
  const usesArbiter = hasArbiter || bounds.hasNewArbiter
  const transitions = [
    ...memberTransitions(model, bounds),
    ...(usesArbiter ? arbiterTransitions(model, bounds) : []),
    ...faultTransitions(model, bounds),
    ...(model.setup.hasOldCopies ? oldCopies(model, store) : []),
  ].filter(({ fault }) => fault === undefined || bounds[fault])
  const settle = settling(model)
  const all: Move[] = []
  const bind = (transition: Transition, self: 'a' | 'b', deferrals: readonly Deferred[]): Move => {
    const { name, isGlobal, fault, isOptional = false, when, run } = transition
    const variants = (isGlobal ? [] : deferrals).map((deferred, index) => ({
      deferred,
      combined: bind(combine(deferred, transition), self, deferrals.slice(index + 1)),
    }))
    const move: Move = {
      id: all.length,
      name: isGlobal ? name : `${self} ${name}`,
      isOfA: self === 'a',
      isOptional: isOptional || fault !== undefined,
      unit: fault ? unitOf(fault) : 0,
      limit: fault ? (bounds[fault] ?? 0) : 0,
      when,
      run,
      settle,
      variants,
    }
    all.push(move)
    return move
  }
  const deferrals = usesArbiter ? [learnWhileLoading(model), replaceHeartbeat] : [replaceHeartbeat]
  const basic = transitions.flatMap((each) =>
    (each.isGlobal ? (['a'] as const) : (['a', 'b'] as const)).map((self) =>
      bind(each, self, deferrals),
    ),
  )
  return { basic, all, model }
}

function combine(first: Deferred, second: Transition): Transition {
  return {
    ...second,
    name: `${first.name}, and ${second.name}`,
    run: (side, world) => {
      first.run(side, world)
      second.run(side, world)
    },
  }
}

export function isEnabled(move: Move, world: World): boolean {
  if (move.unit !== 0 && countOf(world, move.unit) >= move.limit) return false
  return move.isOfA ? move.when(world.a, world.b, world) : move.when(world.b, world.a, world)
}

export function successor(move: Move, world: World): World {
  const next = copyOf(world)
  next.faults += move.unit
  move.run(move.isOfA ? next.a : next.b, next)
  move.settle(next)
  return next
}
