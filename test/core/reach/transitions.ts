/**
 * What the two members and their network do without a new fault.
 *
 * Heartbeats have one slot each way, in which a newer one may replace an older one, which models
 * loss. The data link is an ordered queue each way. Outside a partition, verdicts are accurate:
 * `process-gone` only for a dead incarnation, and `unreachable` only for one that stalls beyond its
 * window, which its heartbeat thread notices on waking before it sends anything. Any primary
 * accepts inputs, and a member that has ended is restarted.
 */

import type { CoreInput, TimerName } from '#lib/core/event.js'
import type { Incarnation } from '#lib/util/branded.js'
import { isNews, isPassive } from './arbiter.js'
import { intern, memoize, numberOf } from './intern.js'
import { Queue } from './link.js'
import { isMistaken, requestedStepDown } from './member.js'
import { coreInput, type Deferred, isReceiving, type Model, type Transition } from './model.js'
import { type Bounds, peerOf, type Side, type World } from './world.js'

const input = memoize((letter: string) => intern({ type: 'input', letter }))

/** A new input differs from all that exist. Reusing the other letters keeps equal states equal. */
function unusedLetter({ a, b, committed, accepted }: World): string {
  const packets = [...a.inbound.packets, ...b.inbound.packets]
  const inTransit = packets.map((each) =>
    'letter' in each ? each.letter : 'log' in each ? each.log : '',
  )
  const used = [
    committed.frames,
    accepted?.letters,
    a.member.data.log,
    b.member.data.log,
    ...inTransit,
  ].join('')
  return [...'xyzuvwrst'].find((letter) => !used.includes(letter)) ?? ''
}

export function memberTransitions(model: Model, bounds: Bounds): Transition[] {
  const { frames = 1 } = bounds
  return [
    ...lifeCycle(model, bounds),
    ...heartbeats(model),
    ...(bounds.hasNewArbiter ? [loseLastHeartbeat] : []),
    ...(bounds.isStartUpOnly ? [] : dataLink(model, bounds)),
    ...verdicts(model),
    ...timers(model, bounds),
    {
      name: 'takes an input',
      isOptional: true,
      when: ({ member: { isRunning, role, data } }) =>
        isRunning &&
        role === 'primary' &&
        data.primaryEpoch !== undefined &&
        !data.isPaused &&
        !isMistaken(data) &&
        !(data.disk?.isSolo && data.release !== 'all') &&
        data.log.length < frames,
      run: (side, world) => model.apply(side, world, input(unusedLetter(world))),
    },
  ]
}

function lifeCycle(
  model: Model,
  { restartsLate, hasNewArbiter, endsAtTransfer }: Bounds,
): Transition[] {
  const [start, anew] = [model.applying({ type: 'start' }), model.applying({ type: 'start-anew' })]
  return [
    {
      name: 'starts',
      when: ({ member }, peer, world) =>
        member.data.life === 'dead' &&
        (!restartsLate || world.faults === 0 || hasSettled(peer, world, endsAtTransfer)),
      run: (side, world) => (hasNewArbiter && world.faults > 0 ? anew : start)(side, world),
    },
    ...endings(model, 'exits', ({ member }) => member.role === 'stopped'),
    {
      name: 'wakes',
      when: ({ member }) => member.data.life === 'stalled',
      run: model.applying({ type: 'wake' }),
    },
    {
      name: 'notices its stall',
      when: ({ member }) => member.data.life === 'waking',
      run: model.applying({ type: 'notice-stall' }),
    },
    {
      name: 'has removed its permit',
      when: ({ member: { data } }) =>
        data.life === 'up' && !data.isHung && data.state.permit?.isRevoked === true,
      run: model.applying({ type: 'core', input: { type: 'permit-removed' } }),
    },
    {
      name: 'stops hanging',
      when: ({ member }) => member.data.isHung,
      run: model.applying({ type: 'unhang' }),
    },
  ]
}

/** Whether a member whose peer is down has ended too, or has nothing left to receive or to find. */
function hasSettled(side: Side, world: World, ignoresArbiter = false): boolean {
  const { member, heartbeat, request, reply } = side
  if (member.data.life === 'dead') return true
  if (!member.isRunning || member.data.link !== undefined) return false
  const hasVerdict = member.peer === undefined || member.peer.condition === 'process-gone'
  if (heartbeat !== undefined || !hasVerdict) return false
  if (ignoresArbiter) return true
  return (request ?? reply) === undefined && (isPassive(member) || !isNews(side, world))
}

/** The end of a process, with and without the loss of the packets that it had sent. */
export function endings(model: Model, name: string, when: (side: Side) => boolean): Transition[] {
  const die = model.applying({ type: 'die' })
  const run: Transition['run'] = (side, world) => {
    die(side, world)
    // A heartbeat counts only for the incarnation that it echoes.
    side.heartbeat = undefined
    world.isLinkBroken = true
  }
  return [
    { name, when, run },
    {
      name: `${name}, and its packets are lost`,
      when: (side, peer) => peer.inbound !== Queue.empty && when(side),
      run: (side, world) => {
        run(side, world)
        peerOf(world, side).inbound = Queue.empty
      },
    },
  ]
}

/** What follows every transition, to merge states that have the same future. */
export function settling(model: Model): (world: World) => void {
  const forgetRequests = model.applying({ type: 'forget-requests' })
  return (world) => {
    const { a, b } = world
    // An empty slot is filled at once, since a heartbeat can still be delayed or replaced.
    a.heartbeat ??= newsFor(a, b)
    b.heartbeat ??= newsFor(b, a)
    if (areRequestsOver(a, b)) forgetRequests(a, world)
    if (areRequestsOver(b, a)) forgetRequests(b, world)
    world.isPartitioned &&=
      a.member.peer?.condition === 'alive' || b.member.peer?.condition === 'alive'
  }
}

/** Whether nothing refers to the numbers of the member's transfer requests any longer. */
function areRequestsOver({ member: { data }, inbound }: Side, peer: Side): boolean {
  if (data.asked === 0 || data.awaited !== undefined) return false
  const { feed, askedBy } = peer.member.data
  return !feed && askedBy === 0 && inbound === Queue.empty && peer.inbound === Queue.empty
}

function newsFor({ member }: Side, sender: Side): Side['heartbeat'] {
  const { heartbeat } = sender.member
  const { life, heard, lastHeard } = member.data
  if (life === 'dead') return undefined
  const isKnown = member.isLive ? heartbeat === lastHeard : heartbeat?.seq === heard
  return isKnown ? undefined : heartbeat
}

/** Until the sender's heartbeat changes, the receiver can get it without the slot. */
export const replaceHeartbeat: Deferred = {
  name: 'sends a newer heartbeat',
  when: isOvertaking,
  isDue: (before, after) => before.heartbeat !== after.heartbeat,
  run: (side, world) => {
    peerOf(world, side).heartbeat = side.member.heartbeat
  },
}

/**
 * A primary yields to one with a higher epoch from another arbiter, and needs an operator if that
 * one has died. Without this loss, the state before the heartbeat would count as a dead end.
 */
const loseLastHeartbeat: Transition = {
  name: 'misses the only heartbeat of its dead peer',
  when: ({ member, heartbeat }, { member: { data } }) =>
    member.peer === undefined &&
    heartbeat !== undefined &&
    (data.life === 'dead' || data.incarnation !== heartbeat.incarnation),
  run: (side) => {
    side.heartbeat = undefined
  },
}

function isOvertaking({ member: { heartbeat } }: Side, receiver: Side): boolean {
  const older = receiver.heartbeat
  return heartbeat !== undefined && older !== undefined && older !== heartbeat
}

function heartbeats(model: Model): Transition[] {
  const isListening = ({ member: { data } }: Side) => data.life === 'up' && !data.isHung
  const receive = (side: Side, world: World, heartbeat: Side['heartbeat']) => {
    side.heartbeat = undefined
    world.isPartitioned = false
    if (heartbeat) model.apply(side, world, heartbeat)
  }
  const requested = (heartbeat: Side['heartbeat']) =>
    heartbeat ? requestedStepDown(heartbeat.presence) : 0
  return [
    {
      name: 'receives a heartbeat',
      when: (side) => side.heartbeat !== undefined && isListening(side),
      run: (side, world) => receive(side, world, side.heartbeat),
    },
    {
      name: 'receives the newest heartbeat',
      when: (side, peer) => isOvertaking(peer, side) && isListening(side),
      run: (side, world) => receive(side, world, peerOf(world, side).member.heartbeat),
    },
    {
      name: 'steps down on its heartbeat thread',
      when: ({ member: { armed, askedToStepDown }, heartbeat }, peer) =>
        armed !== 0 &&
        (armed === askedToStepDown ||
          armed === requested(heartbeat) ||
          armed === requested(peer.member.heartbeat)),
      run: model.applying({ type: 'step-down' }),
    },
  ]
}

function dataLink(model: Model, { endsAtTransfer }: Bounds): Transition[] {
  const linkUp = memoize((incarnation: Incarnation) => intern({ type: 'link-up', incarnation }))
  const isReady = ({ member }: Side) => member.isRunning && member.data.link === undefined
  return [
    {
      name: 'reads a packet',
      when: (side) => side.inbound !== Queue.empty && isReceiving(side),
      run: (side, world) => {
        const [packet] = side.inbound.packets
        side.inbound = side.inbound.rest
        world.isPartitioned = false
        if (packet) model.apply(side, world, packet)
      },
    },
    {
      name: 'sees the link down',
      when: ({ member, inbound }, _, { isLinkBroken }) =>
        isLinkBroken &&
        member.isRunning &&
        member.data.link !== undefined &&
        inbound === Queue.empty,
      run: model.applying({ type: 'link-down' }),
    },
    {
      name: 'the link comes up',
      isGlobal: true,
      when: (a, b, { faults }) => isReady(a) && isReady(b) && !(endsAtTransfer && faults > 0),
      run: (a, world) => {
        const { b } = world
        world.isLinkBroken = false
        world.isPartitioned = false
        model.apply(a, world, linkUp(b.member.data.incarnation))
        model.apply(b, world, linkUp(a.member.data.incarnation))
      },
    },
  ]
}

/** A `run` that posts an input about the incarnation that the member knows as its peer. */
function aboutPeer(model: Model, inputOf: (peer: Incarnation) => CoreInput): Transition['run'] {
  const stimulusOf = memoize((incarnation: Incarnation) => coreInput(inputOf(incarnation)))
  return (side, world) => {
    const { peer } = side.member
    if (peer) model.apply(side, world, stimulusOf(peer.incarnation))
  }
}

export function finding(model: Model, verdict: 'process-gone' | 'unreachable'): Transition['run'] {
  return aboutPeer(model, (incarnation) => ({ type: 'found', incarnation, verdict }))
}

function verdicts(model: Model): Transition[] {
  const isGone = ({ member }: Side, { member: { data } }: Side) =>
    data.life === 'dead' || data.incarnation !== member.peer?.incarnation
  /** Heartbeats reveal both a hung event loop and its recovery. */
  const isHeard = (side: Side, peer: Side, world: World) =>
    side.member.isRunning &&
    side.member.peer?.condition === 'alive' &&
    peer.member.data.life === 'up' &&
    !isGone(side, peer) &&
    !world.isPartitioned
  return [
    {
      name: 'finds its peer gone',
      when: (side, peer) =>
        side.member.isRunning &&
        (side.member.peer?.condition ?? 'process-gone') !== 'process-gone' &&
        isGone(side, peer),
      run: finding(model, 'process-gone'),
    },
    {
      name: 'finds its peer unreachable',
      isOptional: true,
      when: (side, peer, world) =>
        side.member.isRunning &&
        side.member.peer?.condition === 'alive' &&
        (world.isPartitioned || (peer.member.data.life === 'stalled' && !isGone(side, peer))),
      run: finding(model, 'unreachable'),
    },
    {
      name: 'finds its peer hung',
      when: (side, peer, world) =>
        peer.member.data.isHung &&
        side.member.peer?.hungIn === undefined &&
        isHeard(side, peer, world),
      run: aboutPeer(model, (incarnation) => ({ type: 'hung', incarnation, frameNo: 0 })),
    },
    {
      name: 'finds that its peer no longer hangs',
      when: (side, peer, world) =>
        side.member.peer?.hungIn !== undefined &&
        !peer.member.data.isHung &&
        isHeard(side, peer, world),
      run: aboutPeer(model, (incarnation) => ({ type: 'vouched', incarnation })),
    },
  ]
}

function timers(
  model: Model,
  { hasArbiter, hasNewArbiter, startsUnheard, hasDeadlines = false }: Bounds,
): Transition[] {
  const always = () => true
  const mayFire: Record<TimerName, (side: Side, peer: Side) => boolean> = {
    start: (hasArbiter && !hasNewArbiter) || startsUnheard ? always : mayStartWindowEnd,
    handover: mayMissHandover,
    ask: always,
    reopen: always,
    steady: always,
    drain: always,
    hang: () => hasDeadlines,
    rejoin: always,
    outage: always,
    permit: () => hasDeadlines,
    // A recovery takes no time here, and a starting member does not hang.
    recovery: () => false,
    retire: always,
    'step-down': () => hasDeadlines,
  }
  return (Object.keys(mayFire) as TimerName[]).map((name) => ({
    name: `has its timer '${name}' fire`,
    when: (side, peer) =>
      side.member.isRunning && side.member.data.timers.includes(name) && mayFire[name](side, peer),
    run: model.applying({ type: 'timer', name }),
  }))
}

/** Without a common arbiter, the start window must suffice to hear a peer that is not down. */
function mayStartWindowEnd({ member }: Side, { member: { data } }: Side): boolean {
  if (data.life === 'dead') return true
  if (member.peer?.incarnation !== data.incarnation || data.presence === undefined) return false
  return numberOf(member.peer.presence) === numberOf(data.presence)
}

/**
 * A former primary uses the `handover` timer to request a step-down. For the receiver of an offer,
 * the verdict on a dead sender comes first.
 */
function mayMissHandover({ member }: Side, peer: Side): boolean {
  const { state } = member.data
  return peer.member.data.life !== 'dead' || (state.role === 'standby' && !!state.handover)
}
