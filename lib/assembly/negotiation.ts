/**
 * Makes a member work with a peer whose settings differ (docs/PROTOCOL.md#differing-settings): it applies the agreed
 * timing and policies, and lets a solo primary change to the witness of a joining peer.
 */

import { tablesSetting } from '../api/program.js'
import { shouldChangeArbiter } from '../core/roles/new-arbiter.js'
import { noArbiter } from '../core/roles/new-witness.js'
import type { ClockPort } from '../ports/clock.js'
import type { PeerHello } from '../ports/peer.js'
import type { ServerOptions } from '../ports/server.js'
import type { Runtime } from '../runtime/runtime.js'
import type { Server } from '../server/server.js'
import { settingsDigest } from '../unit/keys.js'
import type { Unit } from '../unit/unit.js'
import { millis, peerOf } from '../util/branded.js'

/** Heartbeat intervals for which a standby lets a primary that may be alive claim first. */
export const headStartHeartbeats = 1

interface NegotiationParts<State> extends Pick<ServerOptions<State>, 'settings' | 'configured'> {
  readonly clock: ClockPort
  readonly runtime: Runtime
  readonly server: Server<State>
  readonly unit: () => Unit | undefined
  /** Closes the present arbiter and attaches the one that `identity` names, if any. */
  readonly changeArbiter: (identity: string) => void
}

export class Negotiation<State> {
  /** The identity of the arbiter that this member uses. */
  arbiter: string
  readonly #parts: NegotiationParts<State>
  readonly #configuredArbiter: string
  readonly #startWindow: number
  #peerArbiter = noArbiter

  constructor(parts: NegotiationParts<State>) {
    this.#parts = parts
    this.#configuredArbiter = parts.settings?.['arbiter'] ?? noArbiter
    this.arbiter = this.#configuredArbiter
    this.#startWindow = parts.runtime.config.startWindow
    parts.server.onPeerArbiter = (identity) => this.#setPeerArbiter(identity)
  }

  /** Members pair only under one arbiter, because two could each grant a claim. */
  get sharesArbiter(): boolean {
    return this.arbiter === this.#peerArbiter
  }

  /** The digest of the settings that no agreement can bridge. */
  get fixedSettings(): bigint {
    const { links = '', state = '', timeZone = '' } = this.#parts.settings ?? {}
    // A service can move from `init` to tables, so the handshake decides that case.
    const layout = state === tablesSetting ? 'plain' : state
    return settingsDigest({ links, state: layout, timeZone, arbiter: this.arbiter })
  }

  /** Describes the settings that differ from those of the connected peer. */
  get differences(): string | undefined {
    const { server, configured, runtime } = this.#parts
    const peer = server.peerHello?.settings
    if (peer === undefined) return undefined
    const { self, hasTwoCopies } = runtime.config
    const used = { ...server.agreement, arbiter: this.arbiter }
    const own = new Map(Object.entries({ ...configured, arbiter: this.#configuredArbiter }))
    const texts = Object.entries(used)
      .filter(([key]) => peer[key] !== undefined && peer[key] !== String(own.get(key)))
      .map(([key, value]) => {
        const isOpen = key === 'arbiter' && !this.sharesArbiter
        const remedy = hasTwoCopies ? 'are restarted with' : 'have'
        const result = isOpen
          ? `they do not pair until both ${remedy} the same`
          : `both use ${value}`
        return `${key} is ${own.get(key)} on ${self} and ${peer[key]} on ${peerOf(self)}: ${result}`
      })
    return texts.length === 0 ? undefined : texts.join('; ')
  }

  /** Describes the settings of this member that it does not use, because the peer's are safer. */
  get overridden(): string | undefined {
    const { server, configured } = this.#parts
    const own = new Map(Object.entries({ ...configured }))
    const texts = Object.entries(server.agreement)
      .filter(([key, value]) => own.has(key) && own.get(key) !== value)
      .map(([key, value]) => `${key} ${value} instead of ${own.get(key)}`)
    return texts.length === 0 ? undefined : texts.join(', ')
  }

  /** Call after the server has the link, and before the core learns of it. */
  onLinkUp(hello: PeerHello): void {
    const { server, runtime, unit } = this.#parts
    const { heartbeatMs, windowMs, hangAfterMs, onSuspect, reunion } = server.agreement
    unit()?.retime({ heartbeatMs, windowMs, hangAfterMs })
    runtime.reconfigure({
      window: millis(windowMs),
      startWindow: millis(Math.max(this.#startWindow, windowMs)),
      headStart: millis(headStartHeartbeats * heartbeatMs),
      onSuspect,
      reunion,
    })
    if (this.arbiter !== this.#configuredArbiter) this.#announceArbiter()
    this.#setPeerArbiter(hello.settings['arbiter'] ?? noArbiter)
  }

  /** Call after every transition of the core. */
  check(): void {
    // Deferred, because the core may be in the middle of a transition.
    if (this.#shouldChangeArbiter) this.#parts.clock.defer(() => this.#changeArbiter())
  }

  #setPeerArbiter(identity: string): void {
    const { server, unit } = this.#parts
    this.#peerArbiter = identity
    unit()?.setCompatiblePeer(this.sharesArbiter ? server.peerHello?.incarnation : undefined)
    this.check()
  }

  get #shouldChangeArbiter(): boolean {
    const { runtime, server } = this.#parts
    const arbiters = {
      used: this.arbiter,
      configured: this.#configuredArbiter,
      peer: this.#peerArbiter,
    }
    return shouldChangeArbiter(runtime.state, arbiters, server.peerHello?.incarnation)
  }

  #changeArbiter(): void {
    if (!this.#shouldChangeArbiter) return
    const { runtime, server, unit, changeArbiter } = this.#parts
    this.arbiter = this.#peerArbiter
    changeArbiter(this.arbiter)
    runtime.reconfigure({ hasArbiter: this.arbiter !== noArbiter })
    runtime.post({ type: 'arbiter-changed' })
    this.#announceArbiter()
    unit()?.setFixedSettings(this.fixedSettings)
    unit()?.setCompatiblePeer(server.peerHello?.incarnation)
  }

  #announceArbiter(): void {
    const { server } = this.#parts
    if (!server.versions.peerSupports('settingChanges')) return
    server.peer.send({ type: 'arbiter', identity: this.arbiter })
  }
}
