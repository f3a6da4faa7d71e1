/**
 * An operator imports bills, while a client pays those that have arrived and the others expire. A line
 * that is written twice undoes a payment, or charges a second fee.
 */

import { PairError } from '#lib/api/errors.js'
import { BatchSender } from '#lib/cli/rows/batch-sender.js'
import { tablesOf } from '#lib/tables/table.js'
import type { Load } from '../storage/clients.js'
import type { World } from '../world.js'

const batchRows = 6
const silentMs = 2_000
const unreachable = () => new PairError('ERR_HOTPAIR_UNREACHABLE', 'no answer')

export const hasImports = ({ seed }): boolean => seed % 3 === 2

export class Importer implements Load {
  readonly #world: World
  readonly #random: () => number
  #client
  #isImporting = false
  #isPaying = false
  #nextKey = 0
  /** A second command of release 0.5.0 has checked the batch that is being resent, which may stop the import. */
  #isInDoubt = false
  /** Of this history: the keys of the lines that are known to be written, and of the answered payments. */
  #known = { written: [], paid: [] }

  constructor(world: World, random: () => number) {
    this.#world = world
    this.#random = random
  }

  get isDone(): boolean {
    return !this.#isImporting && !this.#isPaying
  }

  feed(): void {
    const { pair, isFeeding, network, clock } = this.#world
    const hasTables = ({ server }) => server.current?.state.rows
    if (pair.isPaired && pair.members.every(hasTables))
      this.#client ??= network.connect(clock, Infinity)
    if (!isFeeding || this.#client === undefined) return
    if (!this.#isImporting) void this.#import()
    if (!this.#isPaying) void this.#pay()
  }

  onPromotion(_inputs, isNewHistory: boolean): void {
    if (isNewHistory || this.#world.judge.maySetBack) this.#known = { written: [], paid: [] }
  }

  check(): readonly string[] {
    const { pair, lastPrimary } = this.#world
    const { rows } = pair.member(lastPrimary).server.current.state
    if (this.#client === undefined || rows === undefined) return []
    const { bills, fees } = tablesOf(rows.database)
    const { written, paid } = this.#known
    return [
      ...written
        .filter((key) => !bills.has(key) && !fees.has(key))
        .map((key) => `the bill ${key} is lost`),
      ...paid
        .filter((key) => !bills.get(key)?.isPaid)
        .map((key) => `the payment of ${key} is undone`),
      ...[...fees]
        .filter(([key, count]) => count > 1 || bills.has(key))
        .map(([key]) => `the bill ${key} has come back after its expiry`),
    ]
  }

  async #pay(): Promise<void> {
    const [known, key] = [this.#known, this.#nextKey - 1 - Math.floor(batchRows * this.#random())]
    this.#isPaying = true
    if (await this.#client.call('pay', key).catch(() => false)) known.paid.push(key)
    this.#isPaying = false
  }

  async #import(): Promise<void> {
    const [known, { judge }] = [this.#known, this.#world]
    const sender = new BatchSender(this.#transport(), { table: 'bills' }, 2)
    this.#isImporting = true
    try {
      for (let count = 0; count < 4; count += 1) {
        const lines = Array.from({ length: batchRows }, () => this.#nextKey++)
        const records = lines.map((key) =>
          JSON.stringify({ key, row: key % 2 ? { until: 0 } : {} }),
        )
        this.#isInDoubt = false
        const { failure } = await sender.write({ keys: [], records, lines })
        if (this.#isInDoubt && failure?.code === 'ERR_HOTPAIR_IMPORT') break
        if (failure) throw Object.assign(new Error(failure.message), failure)
        known.written.push(...lines)
      }
      if (sender.counts && sender.counts.added !== sender.written)
        judge.report('S2', `an import of new rows has counted ${JSON.stringify(sender.counts)}`)
      await sender.close()
    } catch ({ code, message }) {
      const isLost = known !== this.#known && code === 'ERR_HOTPAIR_IMPORT'
      if (!isLost && code !== 'ERR_HOTPAIR_UNREACHABLE')
        judge.report('S6', `an import has failed: ${message}`)
    }
    this.#isImporting = false
  }

  /** An answer takes a while, and is lost with its member or by chance. */
  #transport() {
    const { clock, network } = this.#world
    const sleep = (ms) => new Promise((resolve) => clock.setTimer(ms, resolve))
    const isFormer = this.#world.settings.seed % 9 === 8
    let found: ReturnType<typeof search> | undefined
    const search = () => {
      const { role, id } = this.#world.pair.members.find((each) => each.role === 'primary') ?? {}
      const control = role && network.rowsOf(id)
      if (!control) throw unreachable()
      control.list(isFormer)
      found = { id, control }
      return { id, control }
    }
    const post = async (batch) => {
      const { id, control } = found ?? search()
      if (network.rowsOf(id) !== control) throw unreachable()
      const controller = new AbortController()
      const silence = sleep(silentMs).then(() => Promise.reject(unreachable()))
      const answering = Promise.race([control.import(batch, controller.signal), silence])
      const answer = await answering.finally(() => controller.abort(unreachable()))
      await sleep(60 * this.#random())
      if (network.rowsOf(id) !== control || this.#random() < 0.05) throw unreachable()
      return answer
    }
    let lastRecords: readonly string[] | undefined
    // Like the command of release 0.5.0, it checks an empty batch and then each other, and resends a batch without a position.
    const postAsFormer = async ({ step, id: _id, first: _first, ...batch }) => {
      if (step === 'close') return {}
      const check = () => post({ ...batch, format: 1, isFormer, isDryRun: true })
      const isResent = !step && batch.records === lastRecords
      if (isResent && this.#world.settings.seed % 18 === 17) {
        // ROWS.md: "That of 0.5.0 resends a batch after a failover"
        this.#isInDoubt = true
        check().catch(() => {})
      }
      if (!step && !isResent) await check()
      lastRecords = batch.records
      const answer = await post({ ...batch, format: 1, isFormer, isDryRun: Boolean(step) })
      return { ...answer, id: 'none', counts: undefined }
    }
    return {
      ...{ findPrimary: async () => search() && 2, now: () => clock.now(), sleep },
      post: isFormer ? postAsFormer : post,
    }
  }
}
