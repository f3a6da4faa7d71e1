/**
 * One measurement for any contender: inject a fault, wait for the first output of a new epoch, and
 * restore the pair. All processes share one monotonic clock.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Child } from '../support/child.js'
import type { HotpairPair } from './hotpair-pair.js'
import { monotonicMs, type World } from './world.js'

export type Fault = 'kill' | 'group' | 'abort' | 'throw' | 'stop' | 'hang' | 'close'

/** What one fault took, in milliseconds from its beginning. */
export interface Sample {
  /** Until the first output of the new epoch. */
  readonly takeoverMs: number
}

/** Longest wait for an output of the new epoch. */
const limitMs = 3_000
/** A loop that hangs does so for longer than any takeover takes; then the victim is back. */
const hangMs = 1_200
/** Outputs flow, and the moment of the fault has nothing to do with that of the last one. */
const leastPauseMs = 15
const pauseSpreadMs = 30
/** A new process compiles and warms up for this long, which a long-running standby does not. */
const startupMs = 500

const seen = new Set<number>()

/** Waits before a fault. */
function pause({ pid }: Child): Promise<void> {
  const isNew = !seen.has(pid)
  seen.add(pid)
  return sleep((isNew ? startupMs : leastPauseMs) + Math.random() * pauseSpreadMs)
}

export async function newEpoch(world: World, former: number, what: string): Promise<number> {
  world.sendNext()
  await world.until(() => world.newest.epoch > former, `an output after ${what}`, limitMs)
  return world.newest.at
}

// The primary of that epoch: `a` has the odd ones.
function ownerOf(epoch: number): 'a' | 'b' {
  return epoch % 2 === 1 ? 'a' : 'b'
}

// The pair is paired, pinned, heard at the sink, and has not changed by itself meanwhile: on a busy
// machine a short window may have passed without any fault of ours.
export async function settle(world: World, pair: HotpairPair): Promise<void> {
  do {
    await pair.untilPaired()
    pair.pin()
    await pause(pair.standby.child)
  } while (!pair.isPaired || ownerOf(world.newest.epoch) !== pair.primary.name)
}

export async function failHotpair(world: World, pair: HotpairPair, fault: Fault): Promise<Sample> {
  await settle(world, pair)
  const { primary, standby } = pair
  const former = world.newest.epoch
  const { child } = primary
  let began = monotonicMs()
  let hung: Promise<number> | undefined
  let closed: Promise<unknown> | undefined
  if (fault === 'kill') child.signal('SIGKILL')
  else if (fault === 'group') process.kill(-child.pid, 'SIGKILL')
  else if (fault === 'abort') child.signal('SIGABRT')
  else if (fault === 'throw') {
    began += leastPauseMs
    await child.ask('throwAt', began)
  } else if (fault === 'stop') child.signal('SIGSTOP')
  else if (fault === 'hang') hung = child.ask<number>('block', hangMs)
  else closed = child.ask('close')
  const at = await newEpoch(world, former, fault).catch((error) => {
    if (fault === 'stop') child.signal('SIGCONT')
    throw error
  })
  if (fault === 'stop') child.signal('SIGCONT')
  if (hung !== undefined) began = await hung
  await closed
  if (fault !== 'stop' && fault !== 'hang') await pair.restart(primary)
  await pair.untilSolePrimary(standby)
  return { takeoverMs: at - began }
}

/** What is not hotpair: it is killed or stopped, and put together again. */
export interface Contender {
  readonly primary: { readonly child: Child }
  pin(): void
  /** Somebody has taken over: resolves when there is a standby again. */
  changed(): Promise<void>
}

export async function failContender(
  world: World,
  pair: Contender,
  fault: 'kill' | 'stop',
): Promise<Sample> {
  pair.pin()
  await pause(pair.primary.child)
  const former = world.newest.epoch
  const { child } = pair.primary
  const began = monotonicMs()
  child.signal(fault === 'kill' ? 'SIGKILL' : 'SIGSTOP')
  const at = await newEpoch(world, former, fault)
  await pair.changed()
  return { takeoverMs: at - began }
}
