/**
 * The values that both members use while their settings differ (docs/PROTOCOL.md#differing-settings). Each computes
 * them from the two hellos, with the same result. They last until the next handshake.
 */

import type { Limits } from './options.js'
import type { Agreement } from './status.js'

/** Options by name, as a hello carries them. */
type Settings = Readonly<Record<string, string>>

/** The longest time that the heartbeat thread accepts. */
const maxMs = 600_000

/** Chooses the value that is safe for both members. A missing or invalid one of `peer` is ignored. */
export function agree(own: Agreement, peer: Settings): Agreement {
  const valid = (key: keyof Agreement, fallback: number) => {
    const value = Number(peer[key])
    return Number.isFinite(value) && value >= 1 ? value : fallback
  }
  const lower = (key: NumberKey) => Math.min(own[key], valid(key, own[key]))
  const higher = (key: NumberKey) => Math.max(own[key], valid(key, own[key]))
  return {
    // Neither member is suspected sooner than it expects.
    heartbeatMs: lower('heartbeatMs'),
    windowMs: Math.min(maxMs, higher('windowMs')),
    hangAfterMs: Math.min(maxMs, higher('hangAfterMs')),
    inFlight: lower('inFlight'),
    // An outbox cannot grow, but a table may already be as large as either limit.
    outboxBytes: lower('outboxBytes'),
    inputBytes: higher('inputBytes'),
    sources: higher('sources'),
    channels: higher('channels'),
    timers: higher('timers'),
    // A policy that loses work needs the consent of both.
    onSuspect: firstOf(['halt', 'retry'], own.onSuspect, peer['onSuspect']),
    reunion: firstOf(['halt'], own.reunion, peer['reunion']),
  }
}

type NumberKey = Exclude<keyof Agreement, 'onSuspect' | 'reunion'>

function firstOf<Policy extends string>(
  preferred: readonly Policy[],
  own: Policy,
  peer: string | undefined,
): Policy {
  return preferred.find((policy) => policy === own || policy === peer) ?? own
}

/** The form in which a hello carries these options. */
export function settingsOf(agreement: Agreement): Settings {
  return Object.fromEntries(Object.entries(agreement).map(([key, value]) => [key, String(value)]))
}

/** Picks the options that members agree on. */
export function agreementOf(
  options: Omit<Agreement, keyof Limits> & { readonly limits: Limits },
): Agreement {
  const { heartbeatMs, windowMs, hangAfterMs, inFlight, onSuspect, reunion } = options
  const { inputBytes, outboxBytes, sources, channels, timers } = options.limits
  const limits = { inputBytes, outboxBytes, sources, channels, timers }
  return { heartbeatMs, windowMs, hangAfterMs, inFlight, onSuspect, reunion, ...limits }
}
