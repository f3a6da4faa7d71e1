/**
 * The presence offsets that the heartbeat thread uses match lib/wire/presence.ts: changing one
 * field changes only the bytes at its offset.
 */

import t from 'tap'
import type { Presence } from '#lib/core/state.js'
import { loadBinding } from '#lib/native/load.js'
import { epochOf } from '#lib/util/branded.js'
import { encodePresence, presenceBytes } from '#lib/wire/presence.js'

const { presence: layout, presenceBytes: carried } = loadBinding().facts
const none = epochOf(0)
const nothing: Presence = {
  role: 'starting',
  mode: undefined,
  isBlank: true,
  epoch: none,
  history: undefined,
  draw: 0n,
  drawEcho: 0n,
  inSync: undefined,
  renounced: none,
  claimed: none,
  askRenounce: none,
  settings: 0n,
  lost: undefined,
  weight: undefined,
}
// An epoch whose bytes all differ, so that a wrong offset or byte order shows.
const distinctBytes = 0x1f_32_43_54_65_76_87

/** The u64 at `offset` after `change`; undefined if any other byte changed too. */
function shownAt(change: Partial<Presence>, offset: number): bigint | undefined {
  const blank = encodePresence(nothing)
  const bytes = encodePresence({ ...nothing, ...change })
  const isElsewhere = bytes.some(
    (byte, at) => byte !== blank[at] && (at < offset || at >= offset + 8),
  )
  return isElsewhere ? undefined : new DataView(bytes.buffer).getBigUint64(offset, true)
}

t.test('a heartbeat carries a whole presence', async (t) => {
  t.equal(carried, presenceBytes)
})

t.test('the epochs are at the offsets that the heartbeat thread uses', async (t) => {
  for (const field of ['epoch', 'renounced', 'askRenounce'] as const) {
    const shown = shownAt({ [field]: epochOf(distinctBytes) }, layout[field])
    t.equal(shown, BigInt(distinctBytes), field)
  }
})

t.test('the heartbeat thread recognizes only the primary role as primary', async (t) => {
  for (const role of ['starting', 'loading', 'standby', 'primary', 'fenced', 'stopped'] as const) {
    const encoded = encodePresence({ ...nothing, role })[layout.role]
    t.equal(encoded === layout.primary, role === 'primary', role)
  }
})
