/** Checks the members' stores and bookkeeping from the inside (S5), and that none is left open (S8). */

import { isDeepStrictEqual } from 'node:util'
import type { RowSnapshot, RowStore } from '#lib/ports/rows.js'
import { heapTableHost, type TableHost } from '#lib/service/table-app/program.js'
import type { SimMember } from '#lib/sim/member.js'
import { catalogSpace, importSpace, isReady, keptSpace, readCatalog } from '#lib/tables/catalog.js'
import { encodeField } from '#lib/tables/keys.js'
import { decodeRow } from '#lib/tables/rows.js'
import type { World } from '../world.js'
import { hasHold } from './service.js'
import { entriesOf } from './view.js'

type Member = SimMember<unknown>

const rootOf = ({ server }: Member) => server.current?.state

export class TableCheck {
  /** Full comparisons, and promotions in the middle of a build, rewrite or removal. */
  readonly counts = { comparisons: 0, resumed: 0 }
  readonly #world: World
  readonly #open = new Map<Member, Set<RowStore | RowSnapshot>>()

  constructor(world: World) {
    this.#world = world
    world.on('event', (member, { type, role }) => {
      const tables = rootOf(member)?.rows?.database.catalog.tables
      if (type === 'role' && role === 'primary' && tables)
        this.counts.resumed += Number([...tables.values()].some(isInMaintenance))
    })
  }

  hostOf(member: Member): TableHost {
    const open = new Set<RowStore | RowSnapshot>()
    const track = (held, copy: 'snapshot' | 'clone') => {
      const [close, take] = [held.close.bind(held), held[copy].bind(held)]
      open.add(held)
      held.close = () => open.delete(held) && close()
      held[copy] = () => track(take(), 'clone')
      const fork = held.fork?.bind(held)
      if (fork) held.fork = () => track(fork(), 'snapshot')
      return held
    }
    this.#open.set(member, open)
    return { ...heapTableHost, openStore: () => track(heapTableHost.openStore(), 'snapshot') }
  }

  /** Only the current database may be left, which a real member frees after its last heartbeat. */
  onClosed(id: Member['id']): void {
    const [member, open] = [...this.#open].findLast(([each]) => each.id === id)
    // A write to a failing disk may never end.
    if (member.role !== 'stopped' || this.#world.disks[id].fault) return
    rootOf(member)?.rows?.database.close()
    if (open.size > 0)
      this.#world.findings.report('S8', `${id} has closed with an open store or snapshot`)
  }

  /** Cheap enough for any moment. */
  sample(): void {
    const { pair, findings } = this.#world
    if (!this.#areLevel) return
    const [one, other] = pair.members.map((each) => rootOf(each).rows.database.store.digest())
    if (one !== other) findings.report('S5', 'the stores have different digests')
  }

  /** Call when no fault is running. */
  async inspect(): Promise<void> {
    const world = this.#world
    const { pair, findings } = world
    if (!(await this.#untilLevel())) return
    this.counts.comparisons += 1
    const roots = pair.members.map(rootOf)
    const [one, other] = roots.map(({ rows }) => contentsOf(rows.database.store))
    if (JSON.stringify(one) !== JSON.stringify(other)) findings.report('S5', 'the rows differ')
    for (const key of Object.keys({ ...roots[0].tables, ...roots[1].tables })) {
      if (!isDeepStrictEqual(...roots.map(({ tables }) => inOrder(tables[key]))))
        findings.report('S5', `the bookkeeping differs in ${key}`)
    }
    for (const text of flawsOf(roots[0].rows.database.store, one)) findings.report('S5', text)
    for (const member of pair.members) {
      // A compaction may be running.
      if (!(await world.until(() => this.#open.get(member).size === 1)))
        findings.report('S8', `${member.id} has left a store or a snapshot open`)
    }
  }

  async finish(): Promise<void> {
    const { pair, findings } = this.#world
    const database = rootOf(pair.primary).rows?.database
    if (!database) return
    // A timer may have fired a moment ago.
    if (!(await this.#untilLevel())) findings.report('S5', 'the members end at different frames')
    await this.inspect()
    if ([...database.catalog.tables.values()].some(isInMaintenance))
      findings.report('S6', 'the maintenance has not ended')
  }

  checkStock(): void {
    const { pair, findings } = this.#world
    if (!rootOf(pair.primary).rows) return
    const view = this.#world.stateOf()
    const sum = view.rowsOf('stock').reduce((all, [, row]) => all + row.amount / row.format, 0)
    if (sum !== view.moves) findings.report('S2', `the stock has ${sum} of ${view.moves} moves`)
  }

  get hasHolds(): boolean {
    const hasTables = rootOf(this.#world.pair.primary).rows !== undefined
    return hasTables && this.#world.stateOf().rowsOf('holds').length > 0
  }

  /** Each has expired, and only once. */
  checkHolds(): void {
    const { pair, findings } = this.#world
    if (!rootOf(pair.primary).rows) return
    const view = this.#world.stateOf()
    const expected = view
      .rowsOf('entries')
      .flatMap(([key, { fee }]) => (hasHold(fee) ? [[key, 1]] : []))
    if (view.rowsOf('holds').length > 0) findings.report('S6', 'a hold has not expired')
    else if (!isDeepStrictEqual(view.rowsOf('released'), expected))
      findings.report('S2', 'a hold has expired twice, or without onExpire')
  }

  #untilLevel(): Promise<boolean> {
    return this.#world.until(() => this.#areLevel, 200, 1)
  }

  get #areLevel(): boolean {
    const { isPaired, members } = this.#world.pair
    if (!isPaired || !members.every((each) => rootOf(each)?.rows)) return false
    return members[0].server.current.frameNo === members[1].server.current.frameNo
  }
}

/** The member's service. Between two steps of maintenance, time passes and the world emits `maintenance`. */
export function withSlowMaintenance(world: World, member: Member, check: TableCheck) {
  const app = world.network.appOf(member, check.hostOf(member))
  const process = (root, frame, ctx) => {
    const returned = app.process(root, frame, ctx)
    const isStep = frame.source === undefined && frame.timer === undefined
    if (isStep && root.rows?.outcome.isReplayed === false && root.rows.maintenance.hasWork) {
      world.emit('maintenance')
      world.clock.defer(() => world.pause(member.id, 10, 'block'))
    }
    return returned
  }
  return { ...app, process }
}

function isInMaintenance({ rewrite, dropped, indexes }): boolean {
  const isDone = (index) => isReady(index) && index.checkFrom === undefined
  return rewrite !== undefined || dropped.length > 0 || !indexes.every(isDone)
}

/** The order of a map decides what is evicted. */
function inOrder(value: unknown): unknown {
  if (value instanceof Map) return [...value]
  if (value?.constructor !== Object) return value
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, inOrder(each)]))
}

/** The entries of each space that the catalog knows, and the kept work. */
function contentsOf(store: RowStore) {
  const spaces = [...readCatalog(store).tables.values()].flatMap(({ space, dropped, indexes }) => [
    ...[space, ...dropped],
    ...indexes.map((index) => index.space),
  ])
  const all = [catalogSpace, keptSpace, importSpace, ...spaces]
  return Object.fromEntries(all.map((each) => [each, entriesOf(store, each)]))
}

function* flawsOf(store: RowStore, contents: ReturnType<typeof contentsOf>): Generator<string> {
  const all = Object.values(contents).flat()
  if (all.reduce((sum, [key, value]) => sum + key.length + value.length + 8, 0) !== store.bytes)
    yield 'the store has entries that belong to no table or index'
  for (const { name, space, indexes, version, rewrite } of readCatalog(store).tables.values()) {
    const rows = contents[space].map(([key, value]) => [key, decodeRow(value)])
    if (!rewrite && rows.some(([, { format = 1 }]) => format !== version))
      yield `the rewrite of ${name} has missed a row`
    for (const index of indexes.filter(({ buildFrom }) => buildFrom === undefined)) {
      const entryOf = ([key, row]) => index.fields.map((at) => entryPartOf(row[at])).join('') + key
      if (rows.map(entryOf).sort().join() !== contents[index.space].map(([key]) => key).join())
        yield `the index ${index.name} differs from the rows of ${name}`
    }
  }
}

/** A missing field counts as null, and so does an object, which is unfit for an index. */
function entryPartOf(value: unknown) {
  return encodeField(value?.constructor === Object ? null : (value ?? null))
}
