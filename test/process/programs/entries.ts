/**
 * A service with tables for members of two builds, so it uses only what release 0.4.0 has. INDEXES
 * lists the indexes of its entries, and VERSION is the version of their rows.
 */

import { defineService, table } from 'hotpair/service'

const version = Number(process.env['VERSION'] ?? 1)
const declared = {
  id: { fields: ['id'], unique: true },
  group: ['group'],
  at: ['at', 'id'],
}
const names = (process.env['INDEXES'] ?? 'id').split(',')
/** A row that is converted twice, or never, ends with another version than its table. */
const migrate = (row, from) => ({ ...row, version: row.version + version - from })

export const service = defineService({
  tables: {
    counts: table(),
    paid: table(),
    entries: table({
      indexes: Object.fromEntries(names.map((name) => [name, declared[name]])),
      ...(version > 1 && { version, migrate }),
    }),
  },
  commands: {
    /** Only the replicated outcome can give the peer these IDs. Returns the new rows. */
    add({ entries }, count, ctx) {
      ctx.setTimer(`tick ${entries.size}`, 10)
      return Array.from({ length: count }, () => {
        const key = entries.size
        const row = { id: crypto.randomUUID(), at: new Date(), group: key % 7, version }
        entries.set(key, row)
        return [key, row]
      })
    },
    pay: (_, order, ctx) => ctx.start('charge', order, { key: `order ${order.id}` }),
    /** Sets a recurring timer, which ends and counts as a tick after `release`. */
    hold({ counts }, _, ctx) {
      counts.set('held', 1)
      ctx.setTimer('held', 100)
    },
    release: ({ counts }) => counts.delete('held'),
  },
  queries: {
    all: ({ counts, entries, paid }) => ({
      ticks: counts.get('ticks'),
      entries: [...entries],
      paid: [...paid],
    }),
    ticks: ({ counts }) => counts.get('ticks'),
    indexed: ({ entries }, name) => [...entries.by(name).keys()],
  },
  effects: {
    charge: {
      /** Never ends in the process whose ID is `stuckIn`. */
      run({ stuckIn }, { key }) {
        process.stdout.write(`${JSON.stringify({ type: 'charging', key })}\n`)
        return stuckIn === process.pid ? new Promise(() => {}) : key
      },
      done({ paid }, { id }, { value }) {
        paid.update(id, (times) => times + 1, 0)
        return value
      },
    },
  },
  onTimer({ counts }, { name }, ctx) {
    if (name === 'held' && counts.has('held')) ctx.setTimer(name, 100)
    else counts.update('ticks', (ticks) => ticks + 1, 0)
  },
})
