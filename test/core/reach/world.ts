/**
 * The state of the model: two members, the messages between them, and an optional arbiter. The
 * model has no time. All parts are immutable and interned, so a world is cheap to copy and to hash.
 */

import type { ArbiterRecord } from '#lib/core/state.js'
import { incarnationOf } from '#lib/util/branded.js'
import { type Interned, intern } from './intern.js'
import { Queue } from './link.js'
import { deadMember, type Heartbeat, type Member, memberOf } from './member.js'
import type { Log, Stimulus, Swap } from './server.js'

export const faults = [
  'deaths',
  'stalls',
  'closes',
  'cuts',
  'hangs',
  'stepDowns',
  'switchovers',
  'partitions',
  'outages',
  'losses',
  'oldDisks',
  'oldRecords',
] as const

export type Fault = (typeof faults)[number]

/** What one search covers. Each fault happens at most as often as given, up to 7 times. */
export interface Bounds extends Readonly<Partial<Record<Fault, number>>> {
  readonly hasArbiter?: boolean
  /** A member that restarts uses a second, empty arbiter (docs/PROTOCOL.md#changing-the-arbiter). */
  readonly hasNewArbiter?: boolean
  /** `claim`: both members have a log with `sync: 'always'`. `consent`: only a folder. */
  readonly permitKind?: 'claim' | 'consent'
  /** Start from an idle pair in sync, instead of two members that are down. */
  readonly isEstablished?: boolean
  /** A member that has ended restarts only once its peer has finished reacting to that. */
  readonly restartsLate?: boolean
  /** There is no data link, and the search ends as soon as a member follows the other. */
  readonly isStartUpOnly?: boolean
  /**
   * The search ends when a member joins a solo primary, and no link comes up after a fault. In return,
   * `restartsLate` does not wait for the arbiter.
   */
  readonly endsAtTransfer?: boolean
  /** The timers `hang`, `step-down` and `permit` may fire. Each is as costly as another fault. */
  readonly hasDeadlines?: boolean
  /** With two `outages`: both happen first and last, although the arbiter may still answer. */
  readonly startsInOutage?: boolean
  /** A primary's disk does not withdraw its solo flag for pairing (docs/PROTOCOL.md#the-log). */
  readonly hasStaleSolo?: boolean
  /** The timer `retire` may fire. */
  readonly hasRetirements?: boolean
  /** With `hasNewArbiter`: the start window of a restarted member may end before it hears its peer. */
  readonly startsUnheard?: boolean
  /** A joiner may release its state, which counts as a step-down. */
  readonly lacksMemory?: boolean
  /** The longest log. Default: 1. */
  readonly frames?: number
  /** Transfer requests in a row on one link, counting the one that paired. Default: 2. */
  readonly requests?: number
  /** Default: `'wait'`. */
  readonly onLoss?: 'wait' | 'go'
}

/** The arbiter's record, if it has one. */
export type Stored = Interned<{ record: ArbiterRecord | undefined }>

/** One member, and the messages in transit that concern it. */
export interface Side {
  member: Member
  /** A heartbeat of the peer. */
  heartbeat: Heartbeat | undefined
  inbound: Queue
  /** Its claim, on the way to the arbiter. */
  request: Swap | undefined
  isWithdrawn: boolean
  /** The arbiter's answer to that claim. */
  reply: Interned<Stimulus> | undefined
  /** A notification or a reply to a read, with a record that has been replaced since. */
  outdated: Stored | undefined
}

export interface World {
  readonly a: Side
  readonly b: Side
  isLinkBroken: boolean
  isPartitioned: boolean
  /** The records of both arbiters. */
  first: Stored
  second: Stored
  /** Claims in transit whose senders have died or stopped. */
  orphans: Interned<{ swaps: readonly Swap[] }> | undefined
  /** The frames that were accepted or released in the newest history. */
  committed: Log
  /** Once a party has gone back in time: the inputs that any primary has accepted. */
  accepted: Interned<{ letters: string }> | undefined
  /** How often each fault has happened, in three bits each. */
  faults: number
}

/** Both members are down, and no history has begun. */
export function firstWorld(): World {
  const side = (member: Member): Side => ({
    member,
    heartbeat: undefined,
    inbound: Queue.empty,
    request: undefined,
    isWithdrawn: false,
    reply: undefined,
    outdated: undefined,
  })
  return {
    a: side(memberOf(deadMember('a', incarnationOf(10n)))),
    b: side(memberOf(deadMember('b', incarnationOf(20n)))),
    isLinkBroken: true,
    isPartitioned: false,
    first: intern({ record: undefined }),
    second: intern({ record: undefined }),
    orphans: undefined,
    committed: intern({ history: undefined, frames: '' }),
    accepted: undefined,
    faults: 0,
  }
}

/** Spelled out, because this is several times faster than spreading. */
export function copyOf(world: World): World {
  const { isLinkBroken, isPartitioned, first, second, orphans, committed, faults } = world
  const { accepted } = world
  const a = copyOfSide(world.a)
  const b = copyOfSide(world.b)
  return { a, b, isLinkBroken, isPartitioned, first, second, orphans, committed, accepted, faults }
}

function copyOfSide(side: Side): Side {
  const { member, heartbeat, inbound, request, isWithdrawn, reply, outdated } = side
  return { member, heartbeat, inbound, request, isWithdrawn, reply, outdated }
}

/** The record of the arbiter that `member` uses. */
export function storedFor({ data }: Member, world: World): Stored {
  return data.arbiter === 'first' ? world.first : world.second
}

export function peerOf(world: World, side: Side): Side {
  return side === world.a ? world.b : world.a
}

/** What one occurrence of `fault` adds to `World.faults`. */
export function unitOf(fault: Fault): number {
  return 8 ** faults.indexOf(fault)
}

export function countOf(world: World, unit: number): number {
  return (world.faults / unit) & 7
}

const losses = unitOf('losses')

export function isRecordLost(world: World): boolean {
  return world.first.record === undefined && countOf(world, losses) > 0
}

export function breakLink(world: World, contents: 'kept' | 'lost'): void {
  world.isLinkBroken = true
  if (contents === 'kept') return
  world.a.inbound = Queue.empty
  world.b.inbound = Queue.empty
}

const maxQueued = 4

/** Whether the link holds more packets, or has seen more transfer requests, than are explored. */
export function isOutOfBounds({ a, b }: World, maxRequests: number): boolean {
  const queued = Math.max(a.inbound.packets.length, b.inbound.packets.length)
  return queued > maxQueued || Math.max(a.member.data.asked, b.member.data.asked) > maxRequests
}

/** A 32-bit hash of everything in `world`. Different odd multipliers give independent hashes. */
export function hashOf(world: World, multiplier: number): number {
  const flags = world.faults * 4 + (world.isLinkBroken ? 2 : 0) + (world.isPartitioned ? 1 : 0)
  let hash = mix(multiplier, flags, multiplier)
  hash = mix(hash, (world.accepted?.id ?? 0) * 64 + Math.floor(flags / 2 ** 32), multiplier)
  hash = mix(mix(hash, world.first.id, multiplier), world.second.id, multiplier)
  hash = mix(hash, world.orphans?.id ?? 0, multiplier)
  hash = mix(hash, world.committed.id, multiplier)
  return mixSide(mixSide(hash, world.a, multiplier), world.b, multiplier)
}

function mixSide(seed: number, side: Side, multiplier: number): number {
  let hash = mix(seed, side.member.id, multiplier)
  hash = mix(hash, side.heartbeat?.id ?? 0, multiplier)
  hash = mix(hash, side.inbound.id, multiplier)
  hash = mix(hash, (side.request?.id ?? 0) * 2 + (side.isWithdrawn ? 1 : 0), multiplier)
  hash = mix(hash, side.reply?.id ?? 0, multiplier)
  return mix(hash, side.outdated?.id ?? 0, multiplier)
}

function mix(hash: number, value: number, multiplier: number): number {
  const product = Math.imul(hash ^ value, multiplier)
  return product ^ (product >>> 15)
}
