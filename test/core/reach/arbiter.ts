/**
 * The modelled arbiter: one record with compare-and-swap.
 *
 * A claim is sent, applied and answered in three separate transitions, and may be applied after its
 * sender has died or stopped. A member may learn the current record at any time, or an earlier one
 * that was still in transit. Any delay stands for an arbiter that is unreachable or restarts.
 */

import { arbiterRecord } from '#lib/core/claims.js'
import { shouldChangeArbiter } from '#lib/core/roles/new-arbiter.js'
import type { PairRecord } from '#lib/core/state.js'
import { intern, memoize } from './intern.js'
import type { Member } from './member.js'
import {
  coreInput,
  type Deferred,
  isReceiving,
  leaveArbiter,
  type Model,
  type Transition,
} from './model.js'
import { checkPosition } from './old-copies.js'
import { checkSwap } from './properties.js'
import type { Swap } from './server.js'
import {
  type Bounds,
  isRecordLost,
  type Side,
  type Stored,
  storedFor,
  type World,
} from './world.js'

const storedOf = memoize(({ next }: Swap): Stored => intern({ record: next }))
const granted = memoize(({ next }: Swap) => coreInput({ type: 'granted', claim: next.claim }))
const withdrawn = memoize(({ next }: Swap) => coreInput({ type: 'withdrawn', claim: next.claim }))
const refused = memoize((claim: bigint) =>
  memoize(({ record }: Stored) => coreInput({ type: 'refused', claim, found: record })),
)
const kept = memoize(({ record }: Stored) => coreInput({ type: 'kept', kept: record }))

export function arbiterTransitions(model: Model, bounds: Bounds): Transition[] {
  const ends = (bounds.deaths ?? 0) + (bounds.closes ?? 0)
  const orphans = Array.from({ length: ends }, (_, index) => orphan(index))
  return [
    ...claims(model),
    ...orphans,
    ...notifications(model, bounds),
    adoption(model),
    ...repairs(model, bounds),
  ]
}

function repairs(model: Model, { startsInOutage }: Bounds): Transition[] {
  const lost = memoize((newest: PairRecord) =>
    coreInput({ type: 'record-lost', found: undefined, newest: { claim: 0n, ...newest } }),
  )
  return [
    {
      name: 'reaches the arbiter again',
      when: ({ member }) =>
        member.isRunning && member.data.state.outage !== undefined && !startsInOutage,
      run: model.applying({ type: 'core', input: { type: 'arbiter-reach', isReachable: true } }),
    },
    {
      name: 'finds the record lost',
      when: ({ member }, _, world) =>
        ['primary', 'standby', 'starting'].includes(member.role) &&
        member.isRunning &&
        isRecordLost(world),
      run: (side, world) => {
        const { state } = side.member.data
        const newest = arbiterRecord(state) ?? state.record
        if (newest) model.apply(side, world, lost(newest))
      },
    },
  ]
}

function adoption(model: Model): Transition {
  const adopt = model.applying({ type: 'adopt' })
  return {
    name: 'adopts the arbiter of its peer',
    when: ({ member: { isRunning, data } }, { member: { data: peer } }) =>
      isRunning &&
      peer.arbiter === 'second' &&
      shouldChangeArbiter(
        data.state,
        { used: data.arbiter, configured: 'first', peer: peer.arbiter },
        peer.incarnation,
      ),
    run: (side, world) => {
      leaveArbiter(side, world)
      adopt(side, world)
    },
  }
}

function claims(model: Model): Transition[] {
  return [
    {
      name: 'has its claim decided by the arbiter',
      when: ({ request }) => request !== undefined,
      run: (side, world) => {
        const { request } = side
        if (request === undefined) return
        const isExpected = request.expected?.claim === storedFor(side.member, world).record?.claim
        if (isExpected) store(world, request)
        side.reply = isExpected
          ? granted(request)
          : refused(request.next.claim)(storedFor(side.member, world))
        side.request = undefined
        side.isWithdrawn = false
      },
    },
    {
      name: 'withdraws its claim in time',
      isOptional: true,
      when: (side) => side.isWithdrawn && isReceiving(side),
      run: (side, world) => {
        const { request } = side
        side.request = undefined
        side.isWithdrawn = false
        if (request) model.apply(side, world, withdrawn(request))
      },
    },
    {
      name: 'receives the answer to its claim',
      when: (side) => side.reply !== undefined && isReceiving(side),
      run: (side, world) => {
        const { reply } = side
        side.reply = undefined
        if (reply) model.apply(side, world, reply)
      },
    },
    {
      // Even a claim that was applied is then refused (docs/PROTOCOL.md#arbiter-record-and-messages).
      name: 'misses the answer to its claim, and finds another record',
      isOptional: true,
      when: (side, _, world) =>
        side.reply !== undefined &&
        isReceiving(side) &&
        claimOf(side) !== storedFor(side.member, world).record?.claim,
      run: (side, world) => {
        side.reply = undefined
        model.apply(side, world, refused(claimOf(side))(storedFor(side.member, world)))
      },
    },
  ]
}

function claimOf({ member }: Side): bigint {
  return member.data.state.claim?.record.claim ?? 0n
}

/** Recovery must not depend on such a claim, since it may be lost. */
function orphan(index: number): Transition {
  return {
    name: 'the arbiter applies a claim whose sender has ended',
    isGlobal: true,
    isOptional: true,
    when: (_a, _b, world) => world.orphans?.swaps[index] !== undefined,
    run: (_, world) => {
      const swap = world.orphans?.swaps[index]
      if (swap) store(world, swap)
    },
  }
}

/** Recovery may depend on a first read and on news of a change, but on no repetition. */
export function isNews({ member }: Side, world: World): boolean {
  const { knownClaim, data } = member
  const stored = storedFor(member, world)
  if (data.state.kept === 'lost') return stored.record !== undefined
  return knownClaim === undefined ? data.isReading : knownClaim !== (stored.record?.claim ?? 0n)
}

function learning(model: Model): Transition['run'] {
  return (side, world) => {
    side.outdated = undefined
    model.apply(side, world, kept(storedFor(side.member, world)))
  }
}

/** A loading member without a claim only notes the record, and uses it in its next role. */
export function isPassive({ role, data }: Member): boolean {
  return role === 'loading' && data.state.claim === undefined
}

export function learnWhileLoading(model: Model): Deferred {
  return {
    name: 'learns the current record',
    when: (side, _, world) => isPassive(side.member) && isReceiving(side) && isNews(side, world),
    isDue: (_, after) => after.isLive && after.role !== 'loading',
    run: learning(model),
  }
}

function notifications(model: Model, { hasArbiter = false }: Bounds): Transition[] {
  const isActive = (side: Side) =>
    isReceiving(side) &&
    !isPassive(side.member) &&
    (hasArbiter || side.member.data.arbiter === 'second')
  return [
    {
      name: 'learns the current record',
      when: (side, _, world) => isActive(side) && isNews(side, world),
      run: learning(model),
    },
    {
      name: 'learns the current record again',
      isOptional: true,
      when: (side, _, world) => isActive(side) && !isNews(side, world),
      run: learning(model),
    },
    {
      name: 'learns an outdated record',
      isOptional: true,
      when: (side) => side.outdated !== undefined && isReceiving(side),
      run: (side, world) => {
        const { outdated } = side
        side.outdated = undefined
        if (outdated) model.apply(side, world, kept(outdated))
      },
    },
  ]
}

/** No record returns, so other claims from the replaced one can no longer be applied. */
export function store(world: World, swap: Swap): void {
  if (world.accepted) checkPosition(swap, world)
  else checkSwap(swap, world)
  for (const side of [world.a, world.b]) {
    const { isLive, knownClaim, data } = side.member
    if (data.arbiter !== swap.arbiter) continue
    if (isLive && knownClaim !== (storedFor(side.member, world).record?.claim ?? 0n))
      side.outdated = storedFor(side.member, world)
  }
  world[swap.arbiter] = storedOf(swap)
  const swaps = world.orphans?.swaps.filter(({ arbiter }) => arbiter !== swap.arbiter) ?? []
  world.orphans = swaps.length > 0 ? intern({ swaps }) : undefined
}
