/** Applies a member's reaction to the world, and defines what a transition is. */

import type { CoreInput } from '#lib/core/event.js'
import { type Interned, intern } from './intern.js'
import { Queue } from './link.js'
import type { Member } from './member.js'
import { acceptLetters, checkInstall } from './old-copies.js'
import { checkBegin, checkPromotion, commit } from './properties.js'
import { type Output, Reactions, type Setup, type Stimulus } from './server.js'
import { breakLink, type Fault, peerOf, type Side, type World } from './world.js'

/** Something that may happen to either side. */
export interface Transition {
  /** Follows the member's name in a trace. */
  readonly name: string
  /** It concerns neither side in particular, and runs with `a` only. */
  readonly isGlobal?: boolean
  /** It counts against this bound. */
  readonly fault?: Fault
  /** Recovery must not depend on it. That holds for every fault too. */
  readonly isOptional?: boolean
  readonly when: (side: Side, peer: Side, world: World) => boolean
  /** Changes `world`, which `side` is part of. */
  readonly run: (side: Side, world: World) => void
}

/**
 * A transition that commutes with all others, except those of its own member that `isDue` selects.
 * It is explored only directly before those, which saves states and loses no behaviour.
 */
export interface Deferred extends Transition {
  readonly isDue: (before: Member, after: Member) => boolean
}

export function coreInput(input: CoreInput): Interned<Stimulus> {
  return intern({ type: 'core', input })
}

export class Model {
  readonly setup: Setup
  /** The idle pair that the search starts from. */
  established: World | undefined
  readonly #reactions: Reactions

  constructor(setup: Setup) {
    this.setup = setup
    this.#reactions = new Reactions(setup)
  }

  /** A `run` that applies a constant stimulus. */
  applying(stimulus: Stimulus): Transition['run'] {
    const interned = intern(stimulus)
    return (side, world) => this.apply(side, world, interned)
  }

  apply(side: Side, world: World, stimulus: Interned<Stimulus>): void {
    const { member, outputs } = this.#reactions.of(side.member, stimulus, side.inbound)
    side.member = member
    for (const output of outputs) this.#output(side, world, output)
    if (!member.isLive) disconnect(side, world)
  }

  #output(side: Side, world: World, output: Output): void {
    const peer = peerOf(world, side)
    switch (output.type) {
      case 'send':
        if (world.isLinkBroken || !peer.member.isLive) return
        peer.inbound = peer.inbound.with(output.packet)
        return
      case 'read-out':
        side.inbound = Queue.empty
        return breakLink(world, 'kept')
      case 'reset-link':
        return breakLink(world, 'lost')
      case 'claim':
        if (side.request ?? side.reply) throw new Error('a second claim while one is pending')
        side.request = output.swap
        return
      case 'withdraw-claim':
        side.isWithdrawn = side.request !== undefined
        return
      case 'install':
        return checkInstall(output.former, output.next, world)
      case 'begin':
        checkBegin(peer.member, world)
        world.committed = output.log
        return
      case 'promote':
        return world.accepted ? undefined : checkPromotion(output.log, world)
      case 'commit':
      case 'commit-alone':
        if (world.accepted) return acceptLetters(world, output.log.frames)
        return commit(world, output.log, output.type === 'commit-alone')
    }
  }
}

/** Drops what a dead or stopped member will never read. */
function disconnect(side: Side, world: World): void {
  leaveArbiter(side, world)
  side.inbound = Queue.empty
}

/** A pending claim may still be applied. */
export function leaveArbiter(side: Side, world: World): void {
  const { request } = side
  if (request && request.expected?.claim === world[request.arbiter].record?.claim) {
    world.orphans = intern({ swaps: [...(world.orphans?.swaps ?? []), request] })
  }
  side.request = undefined
  side.isWithdrawn = false
  side.reply = undefined
  side.outdated = undefined
}

/** Whether the event loop handles what arrives, which it does even before it notices a stall. */
export function isReceiving({ member }: Side): boolean {
  return member.isRunning || member.data.life === 'waking'
}
