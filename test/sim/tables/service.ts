/**
 * The versions of the simulated service with tables. They take the calls of `../storage/releases.ts`,
 * but every run of a handler draws another fee, which is in its reply, rows, events and outputs.
 *
 * Deployments change the indexes and the format of `stock`, which most handlers use.
 */

import { event, longQuery, table } from 'hotpair/service'
import type { ProcessContext } from '#lib/api/options.js'
import { parseService } from '#lib/service/definition.js'
import { wrappedHandler } from '#lib/service/fingerprint.js'
import type { State } from '../storage/judge.js'
import { charge } from '../storage/orders.js'
import { slotCount } from '../storage/readers.js'

export const flakyText = 'the flaky timer has failed'
export const noTotals = {
  ...{ count: 0, hash: 0, now: 0, timersSet: 0, timersFired: 0 },
  ...{ calls: 0, moves: 0 },
}

export const hasHold = (fee: number) => fee % 4 === 0

const serial = { fields: ['serial'], unique: true }

export const tableReleases = {
  tables: { indexes: { place: ['shelf'] } },
  'other-replies': { indexes: {}, command: 'add', version: '2', minFee: 2 ** 30 },
  'other-limits': { indexes: {}, limits: { keys: 4_000, keyRetentionMs: 30_000, sessions: 40 } },
  'new-table': { indexes: { place: ['shelf'], serial: ['serial'] }, hasNotes: true },
  'unique-index': { indexes: { place: ['shelf'], serial } },
  'changed-index': { indexes: { place: ['amount', 'shelf'], serial: null } },
  'no-index': { indexes: { place: null, serial: null } },
}

interface Parts {
  /** The version of `stock`, in which an amount counts this many times. */
  readonly format: number
  readonly stockRows: number
  readonly isTight: boolean
  process(state: State, input: string | undefined, ctx: ProcessContext, salt: number): void
  /** Shared by the members, so that it never gives two runs the same value. */
  random(): number
  report(text: string): void
  sleep(ms: number): Promise<void>
  readonly hasImports?: boolean
  readonly repeatLongQueries?: boolean
  /** Gets the argument of each run of the long query. */
  readonly onLongRun?: (ms: number) => void
}

export const repeatsLongQueries = ({ seed }): boolean => seed % 7 < 5
/** Many switchovers cut long queries short. */
export const hasRepetitions = ({ seed, tables }): boolean => Boolean(tables) && seed % 7 === 3
/** The client of the long queries moves between the members. */
export const roams = (settings): boolean =>
  hasRepetitions(settings) || !repeatsLongQueries(settings)

const onExpire = ({ fees }, [key]) => void fees.update(key, (count) => count + 1, 0)
const billTables = { bills: table({ expires: { field: 'until', onExpire } }), fees: table() }

function pay({ bills }, key): boolean {
  if (bills.has(key)) bills.set(key, { isPaid: true })
  return bills.has(key)
}

export function tableServiceOf(name: keyof typeof tableReleases, parts: Parts) {
  const { indexes, command = 'append', version, limits, hasNotes } = tableReleases[name]
  const { format, isTight } = parts
  const handlers = new Handlers(tableReleases[name], parts)
  const append = (tables, id, ctx) => handlers.append(tables, id, ctx)
  const migrate = (row, from) => ({ ...row, format, amount: (row.amount / from) * format })
  return parseService({
    tables: {
      ...{ totals: table(), slots: table(), orders: table(), ...(hasNotes && { notes: table() }) },
      entries: table({ indexes: { id: { fields: ['id'], unique: true } } }),
      holds: table({
        expires: { field: 'until', onExpire: (...args) => handlers.release(...args) },
      }),
      released: table(),
      ...(parts.hasImports && billTables),
      stock: table({ indexes, ...(format > 1 && { version: format, migrate }) }),
    },
    events: { ids: event(), fees: event() },
    commands: {
      [command]: Object.assign(append, { [wrappedHandler]: new Function(`// ${name} ${format}`) }),
      checkout: (tables, id, ctx) => handlers.checkout(tables, id, ctx),
      ...(parts.hasImports && { pay }),
      draw: () => parts.random(),
      // Fails on the unique index, after it has changed everything.
      refuse: (tables, id, ctx) => [append(tables, id, ctx), append(tables, id, ctx)],
    },
    ...(command !== 'append' && { renamed: { append: command } }),
    queries: {
      length: (tables) => handlers.length(tables),
      audit: longQuery((tables, ms) => handlers.audit(tables, ms)),
      slot: ({ slots }, slot) => slots.get(slot),
      last: ({ entries }) => [...entries.values({ reverse: true, limit: 1 })][0],
      entry: ({ entries }, id) => entries.by('id').get(id),
    },
    effects: { charge: { ...charge, done: (...args) => handlers.settle(...args) } },
    onMessage: (tables, { topic }, ctx) => handlers.hook(tables, topic, ctx),
    onTimer: (tables, { name }, ctx) =>
      name === 'flaky' ? handlers.fail(tables, ctx) : handlers.hook(tables, undefined, ctx),
    repeatLongQueries: parts.repeatLongQueries,
    migrate: moveIntoTables,
    deliver: () => {},
    version,
    limits: { ...limits, ...(isTight && { sessions: limits ? 7 : 5, replyBytes: 1_024 }) },
  })
}

function moveIntoTables({ slots, orders = [], ...numbers }, _version, tables): void {
  tables.totals.set('all', { ...noTotals, ...numbers })
  for (const [slot, row] of slots) tables.slots.set(slot, row)
  for (const [id, row] of orders) tables.orders.set(id, row)
}

/** Code that is too old for `stock` still answers calls. */
function unlessOutdated(run: () => unknown): void {
  try {
    run()
  } catch (error) {
    if (error.code !== 'ERR_HOTPAIR_TABLE_VERSION') throw error
  }
}

class Handlers {
  readonly #release
  readonly #parts: Parts

  constructor(release, parts: Parts) {
    this.#release = release
    this.#parts = parts
  }

  append({ totals, entries, slots, stock, notes, holds }, id: string, ctx) {
    const sums = { ...(totals.get('all') ?? noTotals) }
    const fee = (this.#release.minFee ?? 1) + this.#below(2 ** 30)
    const position = ++sums.calls
    this.#parts.process(sums, id, ctx, fee)
    ctx.publish('ids', id)
    ctx.publish('fees', { id, position, fee })
    entries.set(position, { id, position, fee })
    slots.set(position % slotCount, { position, id })
    if (!notes?.delete(fee % 8)) notes?.set(fee % 8, new Map([[id, BigInt(fee)]]))
    if (fee % 16 === 1) ctx.setTimer('flaky', fee % 200)
    if (fee % 16 === 2) ctx.clearTimer('flaky')
    const until = ctx.now + (fee % 300)
    if (hasHold(fee)) holds.set(position, { until: position % 2 === 0 ? until : new Date(until) })
    // Last, so that a wait for an index has the most to undo.
    if (fee % 3 === 0) unlessOutdated(() => this.#move(stock, sums))
    totals.set('all', sums)
    return { position, fee }
  }

  /** Nobody repeats it, so it may never find `stock` unusable. */
  hook({ totals, stock }, input: string | undefined, ctx): void {
    const sums = { ...(totals.get('all') ?? noTotals) }
    this.#parts.process(sums, input, ctx, this.#below(2 ** 30))
    this.#move(stock, sums)
    totals.set('all', sums)
  }

  release({ released, stock }, [position, { until }], ctx): void {
    if (ctx.now < until) this.#parts.report(`the hold ${position} has expired early`)
    released.update(position, (count) => count + 1, 0)
    if (position % 3 === 0) unlessOutdated(() => this.#lookUp(stock))
  }

  /** Returns the last entry. All tables must be those of one frame, although it sleeps between them. */
  async audit({ entries, totals, holds, released, stock }, ms: number) {
    const { report, sleep, onLongRun } = this.#parts
    onLongRun?.(ms)
    const last = []
    for await (const entry of entries.values({ reverse: true, limit: 40 })) last.push(entry)
    const wereHeld = last.map(({ position }) => Number(holds.has(position)))
    await sleep(ms)
    unlessOutdated(() => {
      if (this.#release.indexes.place && stock.by('place').count() !== stock.size)
        report('a long query has read an incomplete index')
    })
    if (last.length > 0 && totals.get('all').calls !== last[0].position)
      report('a long query has seen a later call')
    for (const [at, { position, fee }] of last.entries()) {
      if (wereHeld[at] + (released.get(position) ?? 0) !== Number(hasHold(fee)))
        report(`a long query finds the hold ${position} lost or repeated`)
    }
    return last[0]
  }

  fail(tables, ctx): never {
    this.hook(tables, 'a failed timer', ctx)
    if (this.#below(2) === 0) ctx.setTimer('flaky', 50)
    throw new Error(flakyText)
  }

  /** With a random key, the provider would notice the effect of a lost run. */
  checkout({ orders }, id: number, ctx) {
    orders.set(id, { owner: ctx.caller, settled: 0 })
    const key = id % 2 === 0 ? `order ${id} ${this.#below(2 ** 30)}` : undefined
    const started = ctx.start('charge', id, { key })
    if (id % 5 === 0) throw new Error('refused')
    return started
  }

  settle({ orders, stock }, id: number, { value }) {
    const receipt = `${value} ${this.#below(2 ** 30)}`
    this.#lookUp(stock)
    orders.update(id, (order) => ({ ...order, receipt, settled: order.settled + 1 }))
    return receipt
  }

  length({ totals, stock }): number {
    unlessOutdated(() => this.#lookUp(stock))
    return totals.get('all')?.calls ?? 0
  }

  #move(stock, sums): void {
    const { format, stockRows } = this.#parts
    for (let key = stock.size; key < stockRows; key += 1)
      stock.set(key, { format, amount: 0, shelf: key, serial: -key - 1 })
    const [key, row] = this.#lookUp(stock)
    const changes = { shelf: this.#below(stockRows), serial: sums.moves }
    stock.set(key, { ...row, ...changes, amount: row.amount + format })
    sums.moves += 1
  }

  /** A random row, which must have this code's format and be in each of its indexes. */
  #lookUp(stock) {
    const { format, stockRows, report } = this.#parts
    const key = this.#below(stockRows)
    const row = stock.get(key)
    if (row && row.format !== format) report(`a handler has read a row of format ${row.format}`)
    for (const [name, index] of Object.entries(this.#release.indexes)) {
      if (!row || !index) continue
      const prefix = (index.fields ?? index).map((field) => row[field])
      if (![...stock.by(name).keys({ prefix })].includes(key))
        report(`a handler has missed row ${key} in the index ${name}`)
    }
    return [key, row]
  }

  #below(bound: number): number {
    return Math.floor(this.#parts.random() * bound)
  }
}
