/**
 * Explores breadth first every state that the model can reach, and then checks from which of them
 * the pair can recover if no further fault occurs.
 */

import { step } from '#lib/core/step.js'
import { Graph } from './graph.js'
import { isEnabled, type Move, movesOf, successor } from './moves.js'
import { checkWorld, isRecovered, mustRecover } from './properties.js'
import { Violation } from './server.js'
import {
  type Bounds,
  firstWorld,
  hashOf,
  isOutOfBounds,
  peerOf,
  type Side,
  unitOf,
  type World,
} from './world.js'

export interface Walk {
  readonly states: number
  /** Transitions to a state with more packets or transfer requests than are explored. */
  readonly outOfBounds: number
  /** States that may recover only through such a transition. */
  readonly undecided: number
  /** States from which only an operator or a new fault leads to a pair in sync. */
  readonly stuck: number
  /**
   * A violated safety property, or a stuck state from which the pair must recover, with a shortest
   * trace.
   */
  readonly failure: string | undefined
}

/** Throws if there are more than `maxStates`, which fill about 4 GB. `decide` replaces `step`. */
export function walk(bounds: Bounds, decide: typeof step = step, maxStates = 15_000_000): Walk {
  return new Walker(bounds, decide).walk(maxStates)
}

class Walker {
  readonly #moves: readonly Move[]
  readonly #movesById: readonly Move[]
  readonly #maxRequests: number
  readonly #isStartUpOnly: boolean
  readonly #endsAtTransfer: boolean
  readonly #first: World
  readonly #graph = new Graph()
  readonly #recovered: number[] = []
  /** States with a transition out of bounds. Nothing is known beyond it, so it is no dead end. */
  readonly #atBounds: number[] = []
  readonly #mustRecover: boolean[] = []
  #frontier: World[] = []
  #outOfBounds = 0
  #lastMove = 0

  constructor(bounds: Bounds, decide: typeof step) {
    const { basic, all, model } = movesOf(bounds, decide)
    this.#moves = basic
    this.#isStartUpOnly = bounds.isStartUpOnly ?? false
    this.#endsAtTransfer = bounds.endsAtTransfer ?? false
    this.#maxRequests = bounds.requests ?? 2
    this.#movesById = all
    const outages = basic.filter(({ unit }) => bounds.startsInOutage && unit === unitOf('outages'))
    const first = bounds.isEstablished ? establish(basic) : firstWorld()
    model.established = first
    this.#first = outages.reduce((world, move) => successor(move, world), first)
  }

  walk(maxStates: number): Walk {
    this.#add(this.#first, 0, 0)
    let number = 0
    while (this.#frontier.length > 0) {
      if (this.#graph.size > maxStates) throw new Error(`more than ${maxStates} states`)
      const level = this.#frontier
      this.#frontier = []
      for (const world of level) {
        const violation = this.#expand(world, number++)
        if (violation) return { ...this.#counts(), undecided: 0, stuck: 0, failure: violation }
      }
    }
    return this.#checkRecovery()
  }

  #checkRecovery(): Walk {
    const graph = this.#graph
    const count = (flags: Uint8Array) => flags.reduce((sum, each) => sum + each, 0)
    const mayRecover = new Uint8Array(graph.size)
    graph.markReaching(this.#recovered, mayRecover)
    const recovering = count(mayRecover)
    graph.markReaching(this.#atBounds, mayRecover)
    const stuck = graph.size - count(mayRecover)
    const first = mayRecover.findIndex((each, state) => each === 0 && this.#mustRecover[state])
    const failure =
      first < 0 ? undefined : this.#trace('the pair cannot recover', graph.pathTo(first))
    return { ...this.#counts(), undecided: graph.size - stuck - recovering, stuck, failure }
  }

  #counts(): Pick<Walk, 'states' | 'outOfBounds'> {
    return { states: this.#graph.size, outOfBounds: this.#outOfBounds }
  }

  /** Adds the successors of a state. Returns a trace if a safety property is violated. */
  #expand(world: World, number: number): string | undefined {
    this.#graph.expand()
    if (this.#isLast(world)) return undefined
    try {
      for (const move of this.#moves) {
        if (isEnabled(move, world)) this.#follow(move, world, number)
      }
      return undefined
    } catch (error) {
      const path = [...this.#graph.pathTo(number), this.#lastMove]
      if (error instanceof Violation) return this.#trace(error.message, path)
      throw new Error(this.#trace(String(error), path), { cause: error })
    }
  }

  #isLast({ a, b, accepted }: World): boolean {
    if (accepted) return [a, b].some(({ member }) => member.data.state.phase === 'catching-up')
    if (this.#endsAtTransfer) return isJoining(a, b) || isJoining(b, a)
    return this.#isStartUpOnly && (a.member.role === 'loading' || b.member.role === 'loading')
  }

  #follow(move: Move, world: World, number: number): void {
    this.#lastMove = move.id
    const next = successor(move, world)
    if (isOutOfBounds(next, this.#maxRequests)) {
      checkWorld(next)
      this.#outOfBounds += 1
      if (!move.isOptional) this.#atBounds.push(number)
    } else {
      const target = this.#add(next, number, move.id)
      if (!move.isOptional) this.#graph.addEdge(target)
    }
    const side = move.isOfA ? world.a : world.b
    const after = (move.isOfA ? next.a : next.b).member
    for (const { deferred, combined } of move.variants) {
      const isDue = deferred.isDue(side.member, after)
      if (isDue && deferred.when(side, peerOf(world, side), world)) {
        this.#follow(combined, world, number)
      }
    }
  }

  #add(world: World, parent: number, move: number): number {
    const graph = this.#graph
    const number = graph.numberOf(hashOf(world, 0x85eb_ca6b | 0), hashOf(world, 0x27d4_eb2f))
    if (number < graph.size) return number
    graph.add(parent, move)
    checkWorld(world)
    if (this.#isLast(world) || isRecovered(world)) this.#recovered.push(number)
    this.#mustRecover.push(mustRecover(world))
    this.#frontier.push(world)
    return number
  }

  /** Replays `path`, and shows beside each transition the state in which it happens. */
  #trace(title: string, path: readonly number[]): string {
    const lines = [title]
    let world = this.#first
    for (const [position, index] of path.entries()) {
      const move = this.#movesById[index]
      if (move === undefined) break
      const [packet] = (move.isOfA ? world.a : world.b).inbound.packets
      lines.push(`${summaryOf(world)}: ${move.name.replace('a packet', packet?.type ?? '')}`)
      // The last one may throw.
      if (position < path.length - 1) world = successor(move, world)
    }
    return lines.join('\n  ')
  }
}

function isJoining(
  {
    member: {
      data: { state },
    },
  }: Side,
  { member: primary }: Side,
): boolean {
  return state.role === 'loading' && !primary.isPaired && primary.data.primaryEpoch === state.epoch
}

/** Runs two new members without faults or inputs until they are paired and idle. */
function establish(moves: readonly Move[]): World {
  let world = firstWorld()
  for (let count = 0; count < 1000; count += 1) {
    const move = moves.find((each) => !each.isOptional && isEnabled(each, world))
    if (move === undefined && isRecovered(world)) return world
    if (move !== undefined) world = successor(move, world)
  }
  throw new Error(`the members do not pair: ${summaryOf(world)}`)
}

function summaryOf({ a, b, first, second }: World): string {
  const record = second.record ?? first.record
  const describe = ({ member: { data } }: Side) => {
    const { self, life, state, log } = data
    if (life === 'dead') return `${self} down`
    const role = state.role === 'primary' ? state.mode : state.role
    return `${self} ${role}${'epoch' in state ? ` ${state.epoch}` : ''} [${log}]`
  }
  const inSync = record?.inSync.map(({ member }) => member).join('+')
  return `${describe(a)}, ${describe(b)}${record ? `, record ${record.epoch} ${inSync}` : ''}`
}
