/** The faults of the model. Each may happen in any state in which it applies. */

import type { CoreInput } from '#lib/core/event.js'
import { millis } from '#lib/util/branded.js'
import { intern } from './intern.js'
import { Queue } from './link.js'
import type { Member } from './member.js'
import type { Model, Transition } from './model.js'
import { endings, finding } from './transitions.js'
import { type Bounds, breakLink, type Side } from './world.js'

export function faultTransitions(model: Model, { lacksMemory }: Bounds): Transition[] {
  return [
    ...memberFaults(model),
    ...cuts,
    partition(model),
    loss,
    ...(lacksMemory ? [release(model)] : []),
  ]
}

function memberFaults(model: Model): Transition[] {
  const posting = (input: CoreInput) => model.applying({ type: 'core', input })
  const isRunning = ({ member }: Side) => member.isRunning
  const deaths = endings(model, 'dies', ({ member }) => member.isLive && member.data.life === 'up')
  return [
    ...deaths.map((death): Transition => ({ ...death, fault: 'deaths' })),
    { name: 'stalls', fault: 'stalls', when: isRunning, run: model.applying({ type: 'stall' }) },
    { name: 'is closed', fault: 'closes', when: isRunning, run: posting({ type: 'close-asked' }) },
    {
      name: 'hangs',
      fault: 'hangs',
      when: ({ member: { isRunning, role, armed } }) =>
        isRunning && (role === 'primary' || role === 'standby' || armed !== 0),
      run: model.applying({ type: 'hang' }),
    },
    {
      name: 'is asked to switch over',
      fault: 'switchovers',
      when: ({ member }) => member.isRunning && member.role === 'primary',
      run: posting({ type: 'switchover-asked', deadline: millis(1) }),
    },
    {
      name: 'misses an acknowledgement',
      fault: 'stepDowns',
      when: ({ member }) => member.isRunning && member.data.release === 'acknowledged',
      run: posting({ type: 'ack-timeout' }),
    },
    {
      name: 'finds the arbiter unreachable',
      fault: 'outages',
      when: ({ member }) => member.isRunning && !member.data.state.outage,
      run: posting({ type: 'arbiter-reach', isReachable: false }),
    },
    {
      name: 'loses sync',
      fault: 'stepDowns',
      when: ({ member }, peer) => member.isRunning && isFollowing(member, peer.member),
      run: posting({ type: 'out-of-step', reason: 'gap' }),
    },
  ]
}

/** After a hand-over there is no stream to lose sync with until the peer becomes primary. */
function isFollowing({ data: { state } }: Member, peer: Member): boolean {
  if (state.role !== 'standby') return state.role === 'loading'
  return state.handover === undefined || peer.role === 'primary'
}

function release(model: Model): Transition {
  return {
    name: 'releases its state',
    fault: 'stepDowns',
    when: ({ member, inbound }) =>
      member.isRunning &&
      inbound.packets[0]?.type === 'load' &&
      inbound.packets[0].ask === member.data.awaited,
    run: model.applying({ type: 'core', input: { type: 'state-released' } }),
  }
}

const loss: Transition = {
  name: 'the arbiter loses its record',
  isGlobal: true,
  fault: 'losses',
  when: (_a, _b, world) => world.first.record !== undefined,
  run: (_, world) => {
    world.first = intern({ record: undefined })
    world.orphans = undefined
  },
}

const cuts: readonly Transition[] = [
  {
    name: 'the link is cut',
    isGlobal: true,
    fault: 'cuts',
    when: (_a, _b, world) => !world.isLinkBroken,
    run: (_, world) => breakLink(world, 'kept'),
  },
  {
    name: 'the link is cut, and its packets are lost',
    isGlobal: true,
    fault: 'cuts',
    when: (a, b, world) =>
      !world.isLinkBroken && (a.inbound !== Queue.empty || b.inbound !== Queue.empty),
    run: (_, world) => breakLink(world, 'lost'),
  },
]

/**
 * A partition between the members is a mere delay until one finds the other unreachable, so it
 * begins with that verdict. It ends when anything passes between them. Until then the other may
 * reach the same verdict. Both still reach the arbiter, with any delay.
 */
function partition(model: Model): Transition {
  const find = finding(model, 'unreachable')
  return {
    name: 'finds its peer unreachable in a partition',
    fault: 'partitions',
    when: ({ member }) => member.isRunning && member.peer?.condition === 'alive',
    run: (side, world) => {
      world.isPartitioned = true
      find(side, world)
    },
  }
}
