/**
 * The network faults. Each lasts for a given time and then restores the
 * network. `allows` states which effects are correct:
 *
 *   calm    no change of role or mode, and no verdict
 *   resync  the standby may lose sync and resync, but must not take over
 *   split   a member cannot hear its live peer for a detection window. Without an arbiter both
 *           may become primary, and one yields later; with one, there is one primary at a time
 *   stay    the primary continues or pauses; the standby must not take over
 *   move    the standby takes over if the fault lasts, without a split brain
 */

import { setTimeout as sleep } from 'node:timers/promises'
import {
  links,
  type Namespaces,
  type Way,
  type Weather,
  type Wire,
} from '../process/netns/namespaces.js'
import type { RealArbiter } from './arbiters.js'

export type Allowance = 'calm' | 'resync' | 'split' | 'stay' | 'move'

/** The arguments of a network fault. */
export interface NetworkFaultContext {
  readonly network: Namespaces
  readonly primary: 'a' | 'b'
  /** The link that carries replication. */
  readonly data: Wire
  readonly lastsMs: number
  readonly arbiter: RealArbiter | undefined
  readonly signal: AbortSignal
}

export interface NetworkFault {
  readonly description: string
  readonly allows: Allowance
  /** The fault requires an arbiter. */
  readonly needsArbiter?: true
  inject(context: NetworkFaultContext): Promise<void>
}

/** A flapping link is down, then up, for this long: less than the default detection window. */
const flapMs = 300

export const networkFaults = {
  cut: steady('nothing passes between the members', 'split', () => [links, 'both', { loss: 1 }]),
  unplug: {
    description: 'every cable between the members is pulled',
    allows: 'split',
    async inject({ network, lastsMs, signal }) {
      await network.unplug(links)
      await sleep(lastsMs, undefined, { signal })
      await network.heal()
    },
  },
  reject: firewall('both hosts reject the packets of the peer', () => ['a', 'b']),
  'reject-standby': firewall("the primary's host rejects the standby", (context) => [
    context.primary,
  ]),
  'deaf-standby': steady(
    'packets from the primary to the standby are lost',
    'split',
    ({ primary }) => [links, primary === 'a' ? 'there' : 'back', { loss: 1 }],
  ),
  'deaf-primary': steady(
    'packets from the standby to the primary are lost',
    'split',
    ({ primary }) => [links, primary === 'a' ? 'back' : 'there', { loss: 1 }],
  ),
  'cut-link': steady('the spare link is cut', 'calm', ({ data }) => [
    links.filter((link) => link !== data),
    'both',
    { loss: 1 },
  ]),
  'cut-data-link': steady('the replication link is cut', 'resync', ({ data }) => [
    [data],
    'both',
    { loss: 1 },
  ]),
  'flap-link': flap('the replication link flaps', ({ data }) => [data]),
  flap: flap('both links flap', () => links),
  loss: steady('30 % of all packets are lost', 'resync', () => [links, 'both', { loss: 0.3 }]),
  delay: steady('every packet takes 150 to 250 ms', 'resync', () => [
    links,
    'both',
    { delayMs: 150, jitterMs: 100 },
  ]),
  double: steady('30 % of all packets are duplicated', 'calm', () => [
    links,
    'both',
    { double: 0.3 },
  ]),
  reorder: steady('20 % of all packets are reordered', 'calm', () => [
    links,
    'both',
    { late: 0.2 },
  ]),
  narrow: steady('bandwidth is limited to 1 Mbit/s', 'resync', () => [
    links,
    'both',
    { kbits: 1000, queueMs: 200 },
  ]),
  'black-hole': steady('packets above 600 bytes are dropped', 'resync', () => [
    links,
    'both',
    { bytes: 600 },
  ]),
  'cut-world-primary': steady('source and sink cannot reach the primary', 'calm', (context) => [
    [worldOf(context.primary)],
    'both',
    { loss: 1 },
  ]),
  'cut-world-standby': steady('source and sink cannot reach the standby', 'calm', (context) => [
    [worldOf(peerOf(context.primary))],
    'both',
    { loss: 1 },
  ]),
  'arbiter-killed': {
    description: 'the arbiter is killed and restarted',
    allows: 'calm',
    needsArbiter: true,
    async inject({ arbiter, lastsMs, signal }) {
      await arbiter?.kill()
      await sleep(lastsMs, undefined, { signal })
      await arbiter?.start()
    },
  },
  'arbiter-slow': withArbiter('each answer of the arbiter takes a second', 'calm', () => [
    [['arbiterA', 'arbiterB'], 'both', { delayMs: 500 }],
  ]),
  'arbiter-cut-standby': withArbiter('the standby cannot reach the arbiter', 'calm', (context) => [
    [[arbiterOf(peerOf(context.primary))], 'both', { loss: 1 }],
  ]),
  'arbiter-cut-primary': withArbiter('the primary cannot reach the arbiter', 'calm', (context) => [
    [[arbiterOf(context.primary)], 'both', { loss: 1 }],
  ]),
  'cut-slowly': withArbiter(
    'nothing passes between the members, the arbiter is 500 ms away',
    'split',
    () => [
      [links, 'both', { loss: 1 }],
      [['arbiterA', 'arbiterB'], 'both', { delayMs: 500 }],
    ],
  ),
  'alone-standby': withArbiter(
    'the standby reaches neither its peer nor the arbiter',
    'stay',
    (context) => [
      [links, 'both', { loss: 1 }],
      [[arbiterOf(peerOf(context.primary))], 'both', { loss: 1 }],
    ],
  ),
  'alone-primary': withArbiter(
    'the primary reaches neither its peer nor the arbiter',
    'move',
    (context) => [
      [links, 'both', { loss: 1 }],
      [[arbiterOf(context.primary)], 'both', { loss: 1 }],
    ],
  ),
  'cut-all': withArbiter('both members and the arbiter are isolated', 'split', () => [
    [[...links, 'arbiterA', 'arbiterB'], 'both', { loss: 1 }],
  ]),
} satisfies Readonly<Record<string, NetworkFault>>

export type NetworkFaultName = keyof typeof networkFaults

export const isNetworkFaultName = (name: string): name is NetworkFaultName =>
  Object.hasOwn(networkFaults, name)
export const networkFaultNames = Object.keys(networkFaults).filter(isNetworkFaultName)

/** Whether the fault requires an arbiter. */
export function needsArbiter(name: NetworkFaultName): boolean {
  const fault: NetworkFault = networkFaults[name]
  return fault.needsArbiter === true
}

/** A fault that applies one constant impairment. */
function steady(
  description: string,
  allows: Allowance,
  impairmentOf: (context: NetworkFaultContext) => readonly [readonly Wire[], Way, Weather],
): NetworkFault {
  return {
    description,
    allows,
    async inject(context) {
      await context.network.set(...impairmentOf(context))
      await sleep(context.lastsMs, undefined, { signal: context.signal })
      await context.network.heal()
    },
  }
}

/** Like `steady`, but with several impairments and an arbiter. */
function withArbiter(
  description: string,
  allows: Allowance,
  impairmentOf: (
    context: NetworkFaultContext,
  ) => readonly (readonly [readonly Wire[], Way, Weather])[],
): NetworkFault {
  return {
    description,
    allows,
    needsArbiter: true,
    async inject(context) {
      for (const each of impairmentOf(context)) await context.network.set(...each)
      await sleep(context.lastsMs, undefined, { signal: context.signal })
      await context.network.heal()
    },
  }
}

function firewall(
  description: string,
  hostsOf: (context: NetworkFaultContext) => readonly ('a' | 'b')[],
): NetworkFault {
  return {
    description,
    allows: 'split',
    async inject(context) {
      const remove = await context.network.reject(hostsOf(context))
      await sleep(context.lastsMs, undefined, { signal: context.signal })
      await remove()
    },
  }
}

/** A fault that takes links down and up in turn. */
function flap(
  description: string,
  wiresOf: (context: NetworkFaultContext) => readonly Wire[],
): NetworkFault {
  return {
    description,
    allows: 'resync',
    async inject(context) {
      const { network, lastsMs, signal } = context
      const wires = wiresOf(context)
      for (let leftMs = lastsMs; leftMs > 0; leftMs -= 2 * flapMs) {
        await network.set(wires, 'both', { loss: 1 })
        await sleep(flapMs, undefined, { signal })
        await network.set(wires, 'both', {})
        await sleep(flapMs, undefined, { signal })
      }
    },
  }
}

function peerOf(member: 'a' | 'b'): 'a' | 'b' {
  return member === 'a' ? 'b' : 'a'
}

function arbiterOf(member: 'a' | 'b'): Wire {
  return member === 'a' ? 'arbiterA' : 'arbiterB'
}

function worldOf(member: 'a' | 'b'): Wire {
  return member === 'a' ? 'worldA' : 'worldB'
}
