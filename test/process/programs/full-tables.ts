/** A service for members of two builds, whose effect and timer do not fit beside the row of `fill`. */

import { defineService, table } from 'hotpair/service'

const count = ({ rows }, name) => {
  rows.set(`${name} text`, 'x'.repeat(50_000))
  rows.update(name, (times) => times + 1, 0)
}

export const service = defineService({
  tables: { rows: table() },
  limits: { tableBytes: Number(process.env['TABLE_BYTES'] ?? 110_000) },
  commands: {
    fill({ rows }, _, ctx) {
      rows.set('filler', 'x'.repeat(100_000))
      ctx.start('work')
      ctx.setTimer('timer', 10)
    },
    empty: ({ rows }) => rows.delete('filler'),
  },
  queries: { counts: ({ rows }) => [rows.get('effect') ?? 0, rows.get('timer') ?? 0] },
  effects: { work: { run() {}, done: (tables) => count(tables, 'effect') } },
  onTimer: (tables) => count(tables, 'timer'),
})
