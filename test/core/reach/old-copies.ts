/**
 * Disks and records that go back in time (docs/PROTOCOL.md#frames-that-the-primary-lacks).
 *
 * All hosts lose power, and one party returns with what it had in the established pair. A primary may
 * then lack accepted inputs, and even accept others. So weaker properties hold from there on: no
 * member gives up an accepted input, none starts from behind the recorded position, and the pair
 * recovers if one member has every accepted input.
 */

import { positionSwap } from '#lib/core/claims.js'
import { diskEpochOf, positionOf } from '#lib/util/claim-id.js'
import { intern } from './intern.js'
import { memberOf, remainsOf } from './member.js'
import type { Model, Transition } from './model.js'
import { type Swap, Violation } from './server.js'
import { endings } from './transitions.js'
import type { Side, World } from './world.js'

export function oldCopies(model: Model, store: (world: World, swap: Swap) => void): Transition[] {
  const [end] = endings(model, '', () => true).slice(-1)
  const cutPower = (world: World) => {
    for (const side of [world.a, world.b])
      if (side.member.data.life !== 'dead') end.run(side, world)
    for (const side of [world.a, world.b]) side.heartbeat = undefined
    world.orphans = undefined
    world.accepted = intern({ letters: world.committed.frames })
  }
  const swapOf = ({ member: { data } }: Side) =>
    positionSwap(data.state, data.line?.committed ?? 0, data)
  return [
    {
      name: 'returns with an old disk after a power cut',
      fault: 'oldDisks',
      when: () => true,
      run: (side, world) => {
        cutPower(world)
        const { self, incarnation } = side.member.data
        side.member = memberOf({ ...remainsOf(model.established[self].member.data), incarnation })
      },
    },
    {
      name: 'the arbiter returns with an old record after a power cut',
      isGlobal: true,
      fault: 'oldRecords',
      when: (a, b) => a.member.data.life === 'dead' || b.member.data.life === 'dead',
      run: (_, world) => {
        cutPower(world)
        world.first = model.established.first
      },
    },
    {
      name: 'records its position',
      isOptional: true,
      when: (side, _, world) =>
        side.member.isRunning &&
        world.accepted === undefined &&
        swapOf(side)?.expected.claim === world.first.record?.claim,
      run: (side, world) => store(world, intern({ ...swapOf(side), arbiter: 'first' })),
    },
  ]
}

export function acceptLetters(world: World, frames: string): void {
  const letters = [...new Set((world.accepted?.letters ?? '') + frames)].sort().join('')
  world.accepted = intern({ letters })
}

export function checkInstall(former: string, next: string, { accepted }: World): void {
  const isLost = (letter: string) => accepted?.letters.includes(letter) && !next.includes(letter)
  if ([...former].some(isLost)) throw new Violation('a member gives up an accepted input')
}

export function checkPosition({ expected, next }: Swap, world: World): void {
  const { log } = world[next.primary].member.data
  if (log.length < positionOf(expected?.claim ?? 0n))
    throw new Violation('a member claims from behind the recorded position')
}

/** Whether one disk has every accepted input, and no record shows that a later one is missing. */
export function hasWholeCopy({ a, b, accepted, first }: World): boolean {
  const recorded = diskEpochOf(first.record?.claim ?? 0n) ?? 0
  const disks = [a.member.data, b.member.data]
  // A follower cannot tell whether its acknowledgement has arrived.
  // A member that has claimed accepts all its frames with the grant.
  const committed = disks
    .map(({ log, line, state }) => (state.claim ? log : log.slice(0, line?.committed)))
    .join('')
  const isWhole = ({ log }) =>
    [...accepted.letters, ...committed].every((each) => log.includes(each))
  return disks.some(isWhole) && disks.some(({ disk }) => (disk?.epoch ?? 0) >= recorded)
}
