/**
 * One end of a data link for tests: the real transport on loopback, with an ordered log of its
 * events.
 */

import type { Socket } from 'node:net'
import { connect } from 'node:net'
import type { Test } from 'tap'
import { nativeLinks } from '#lib/native/link.js'
import { Peer, type PeerOptions } from '#lib/peer/peer.js'
import type { ClockPort } from '#lib/ports/clock.js'
import type { PeerHandlers, PeerLink, PeerRefusal } from '#lib/ports/peer.js'
import { systemClock } from '#lib/runtime/clock.js'
import { incarnationOf, millis } from '#lib/util/branded.js'
import type { Address } from '#lib/util/net.js'
import { PacketWriter } from '#lib/wire/packet.js'
import { eventually } from '../support/timing.js'

export const secret = 'sixteen letters and more'
export const anyPort: Address = { host: '127.0.0.1', port: 0 }

export const native: Partial<PeerOptions> = { openLink: nativeLinks(true) }

/** Triples the handshake timeouts, which a busy machine might exceed. */
const lenientClock: ClockPort = {
  ...systemClock,
  setTimer: (delay, fire) => systemClock.setTimer(delay < 1_000 ? delay : millis(3 * delay), fire),
}

export type PeerEvent =
  | { what: 'up' | 'down'; link: PeerLink; reason: string }
  | { what: 'drained'; link: PeerLink }
  | { what: 'packet'; link: PeerLink; body: Buffer }
  | { what: 'refused'; refusal: PeerRefusal }

export class Party {
  readonly events: PeerEvent[] = []
  readonly peer: Peer
  /** Called with each packet after it was noted. */
  onPacket: (link: PeerLink, body: Buffer) => void = () => {}
  #wake: () => void = () => {}

  constructor(options: Partial<PeerOptions> = {}) {
    this.peer = new Peer({
      pair: 'line-4',
      self: 'a',
      incarnation: incarnationOf(1n),
      settings: {},
      secrets: [],
      listen: [anyPort],
      dial: [],
      maxPacketBytes: 100_000,
      clock: lenientClock,
      random: () => 0.5,
      ...options,
    })
  }

  get port(): number {
    return this.peer.addresses[0]?.port ?? 0
  }

  /** The newest link. */
  get link(): PeerLink {
    const up = this.events.findLast((events) => events.what === 'up')
    if (up?.what !== 'up') throw new Error('no link was up')
    return up.link
  }

  get refusals(): PeerRefusal[] {
    return this.events.flatMap((events) => (events.what === 'refused' ? [events.refusal] : []))
  }

  get bodies(): Buffer[] {
    return this.events.flatMap((events) => (events.what === 'packet' ? [events.body] : []))
  }

  /** `up`, `down: reason`, … without the packets. */
  get summary(): string[] {
    return this.events.flatMap((events) => {
      if (events.what === 'packet') return []
      if (events.what === 'refused') return [`refused: ${events.refusal.code}`]
      return [events.what === 'down' ? `down: ${events.reason}` : events.what]
    })
  }

  async open(t: Test): Promise<this> {
    t.teardown(() => this.peer.close())
    await this.peer.open(this.#handlers())
    return this
  }

  /** Checks `condition` after each event. Only the test's timeout ends the wait otherwise. */
  async until(condition: (party: this) => boolean): Promise<void> {
    while (!condition(this)) {
      await new Promise<void>((wake) => {
        this.#wake = wake
      })
    }
  }

  async untilUp(count = 1): Promise<PeerLink> {
    await this.until(({ events }) => events.filter(({ what }) => what === 'up').length >= count)
    return this.link
  }

  async untilDown(count = 1): Promise<void> {
    await this.until(({ events }) => events.filter(({ what }) => what === 'down').length >= count)
  }

  async untilRefused(count = 1): Promise<PeerRefusal | undefined> {
    await this.until(({ refusals }) => refusals.length >= count)
    return this.refusals[count - 1]
  }

  #handlers(): PeerHandlers {
    const record = (events: PeerEvent): void => {
      this.events.push(events)
      this.#wake()
    }
    return {
      linkUp: (link) => record({ what: 'up', link, reason: '' }),
      linkDown: (link, reason) => record({ what: 'down', link, reason }),
      drained: (link) => record({ what: 'drained', link }),
      packet: (link, body) => {
        const copy = Buffer.from(body)
        record({ what: 'packet', link, body: copy })
        this.onPacket(link, copy)
      },
      refused: (refusal) => record({ what: 'refused', refusal }),
    }
  }
}

/** A member a that listens and a member b that dials it, both open. */
export async function openPair(
  t: Test,
  options: { a?: Partial<PeerOptions>; b?: Partial<PeerOptions>; both?: Partial<PeerOptions> } = {},
): Promise<{ a: Party; b: Party }> {
  const a = await new Party({ ...options.both, ...options.a }).open(t)
  const b = await new Party({ ...dialling(a.port), ...options.both, ...options.b }).open(t)
  return { a, b }
}

/** What makes a member b that dials `port`. */
export function dialling(port: number): Partial<PeerOptions> {
  return { self: 'b', incarnation: incarnationOf(2n), dial: [{ host: '127.0.0.1', port }] }
}

/** One packet of a link. */
export function packetOf(body: Uint8Array, type = 16): Uint8Array {
  return new PacketWriter(2 ** 31).begin(type).raw(body).end().take()
}

/** A plain TCP client that does not use `Peer`. */
export async function connectRaw(t: Test, port: number): Promise<Socket> {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true })
  t.teardown(() => socket.destroy())
  socket.on('error', () => {})
  await new Promise((connected) => socket.once('connect', connected))
  return socket
}

/** Everything received until the socket closes. */
export async function receivedBy(socket: Socket): Promise<Buffer> {
  const chunks: Buffer[] = []
  socket.on('data', (chunk: Buffer) => chunks.push(chunk))
  if (!socket.closed) await new Promise((closed) => socket.once('close', closed))
  return Buffer.concat(chunks)
}

/** Lets `party` dial `count` times more. */
export async function dialAgain(party: Party, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const { dials } = party.peer.counters()
    party.peer.dialNow()
    await eventually(() => party.peer.counters().dials > dials)
  }
}
