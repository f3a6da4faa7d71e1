/** The load of `--changes`, and the final checks that each piece of work has taken effect once. */

import type { PairError } from '#lib/api/errors.js'
import { defaultRedirectMs } from '#lib/service/gateway/redirect.js'
import type { SimMember } from '#lib/sim/member.js'
import { ClientNetwork } from '#lib/testing/client-network.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { streamOf } from '../random.js'
import { BrokerMessages, BrokerStream, packInTopics, topicOf } from '../storage/broker.js'
import { Dice } from '../storage/dice.js'
import { TableCheck, withSlowMaintenance } from '../tables/check.js'
import type { Workload } from '../workload.js'
import type { World } from '../world.js'
import { Model } from './model.js'
import { type Release, Releases } from './releases.js'
import { type ServiceParts, serviceOf } from './service.js'
import { hasKeptResult, Stored } from './stored.js'

/** The situations that are counted, by the names under which they occur. */
const counterNames = {
  indexReads: 'index reads',
  INDEX_PENDING: 'waits for an index',
  MIGRATE: 'refused by migrate',
  TABLES_FULL: 'refused as full',
  TABLE_VERSION: 'refused as outdated',
  early: 'outdated before a row',
  DUPLICATE: 'refused as duplicate',
  TABLE_KEY: 'refused as unfit',
  ROW_INVALID: 'refused by a schema',
  'kept effect': 'obstructed done',
  'kept timer': 'obstructed timers',
  'kept broker': 'obstructed messages',
  manyKept: 'over 100 timers kept',
  spare: 'standby index given up',
  releases: 'releases',
  twoRaised: 'several versions raised',
  renames: 'renames',
  failed: 'failed rehearsals',
  accepted: 'accepted rehearsals',
  repaired: 'repaired rehearsals',
  rollbacks: 'rollbacks',
  lateRollbacks: 'rollbacks too late',
  emptied: 'full tables emptied',
  freed: 'added and freed when full',
}

const tableCodes = ['MIGRATE', 'TABLES_FULL', 'TABLE_VERSION'].map((code) => `ERR_HOTPAIR_${code}`)
const freeingCommands = ['addThenFree', 'drain', 'repair']
const clientCount = 3
const sliceMs = 8
/** Longer than the delay of any timer. */
const quietMs = 2_000

export class ChangesWorkload implements Workload<unknown> {
  readonly tables: TableCheck
  readonly releases: Releases
  readonly first: Release
  /** The first rows of each table. A step of the maintenance takes 256. */
  readonly rowCounts: readonly number[]
  readonly counts = Object.fromEntries(Object.values(counterNames).map((name) => [name, 0]))
  readonly #world: World
  readonly #dice: Dice
  readonly #parts: ServiceParts
  readonly #broker: BrokerStream | BrokerMessages
  readonly #idle = []
  readonly #slowed = new WeakSet()
  /** The state that each answered command has made, or undefined if it has failed. */
  readonly #answers = new Map<string, number | undefined>()
  #jobs = 0
  #lastJobAt = 0
  #unanswered = 0

  constructor(world: World) {
    const { seed, broker } = world.settings
    const releases = new Releases(new Dice(streamOf(seed, 'releases')))
    const Broker = broker === 'stream' ? BrokerStream : BrokerMessages
    const effects = { charge: (job, context) => this.#charge(job, context) }
    this.#world = world
    this.#dice = new Dice(streamOf(seed, 'load'))
    this.#broker = new Broker(world, streamOf(seed, 'broker'), packInTopics)
    this.#parts = {
      ...{ seed, releases, model: new Model(releases) },
      ...{ stored: new Stored(), everUnique: new Set(), unreadable: new Set() },
      count: (name) => this.count(name),
      report: (promise, text) => world.findings.report(promise, text),
      databaseOf: (tables) =>
        world.pair.members.map(rootOf).find((root) => root?.state === tables).rows.database,
    }
    this.tables = new TableCheck(world)
    this.releases = releases
    this.rowCounts = this.#dice.oneOf(
      [270, 270],
      [270, 270, 20],
      [30, 300],
      [530, 30],
      [300, 30, 20],
    )
    this.first = releases.first(this.rowCounts)
    const options = { seed, effects, redirectMs: defaultRedirectMs }
    world.network = new ClientNetwork(this.#serviceOf(this.first), options)
    world.on('event', (member, { type, role }) => {
      if (type === 'role' && role === 'primary') world.lastPrimary = member.id
      if (type === 'role' && role === 'standby') this.#slowRehearsal(member)
    })
  }

  get frames(): number {
    return this.#answers.size
  }

  get isDone(): boolean {
    const { rows, tables } = rootOf(this.#world.pair.primary)
    if (this.#unanswered > 0 || !this.#broker.isDone || !rows.kept.isEmpty) return false
    if (tables.effects?.pending.size || tables.failedTimers?.size) return false
    if (rows.maintenance.hasWork || rows.database.rehearsal.isDue) return false
    // Work that has disappeared is left to `finish`.
    return this.#missingJobs.length === 0 || this.#world.clock.now() > this.#lastJobAt + quietMs
  }

  count(name: string): void {
    if (name in counterNames) this.counts[counterNames[name]] += 1
  }

  describe(id: MemberId): string {
    const { database, kept } = rootOf(this.#world.pair.member(id))?.rows ?? {}
    if (database === undefined) return 'no state'
    const [tables, results] = [
      [...database.catalog.tables.values()],
      kept.resultsAfter(undefined, 1),
    ]
    const { rehearsal, store } = database
    return JSON.stringify([
      store.bytes,
      tables,
      rehearsal.status,
      results,
      (kept.firstQueued ?? kept.message)?.obstacle,
    ])
  }

  /** Takes effect at the member's next start. */
  install(id: MemberId, release: Release): void {
    this.#world.note(`deploy to ${id}: ${this.releases.describe(release)}`)
    this.#world.network.services[id] = this.#serviceOf(release)
  }

  app(member: SimMember<unknown>) {
    const world = this.#world
    const app = withSlowMaintenance(world, member, this.tables)
    const process = (root, frame, ctx) => {
      const returned = app.process(root, frame, ctx)
      if (root.rows.outcome.isReplayed === false) this.#observe(root.rows)
      return returned
    }
    return { ...app, process }
  }

  isExpected({ code, message }: PairError): boolean {
    if (code === 'ERR_HOTPAIR_FOLDER') return /has taken more/.test(message)
    return code === 'ERR_HOTPAIR_RESYNC' || tableCodes.includes(code)
  }

  compare(): void {
    this.tables.sample()
  }

  begin(): void {
    const { network, clock } = this.#world
    for (let at = 0; at < clientCount; at += 1) this.#idle.push(network.connect(clock, Infinity))
    this.#broker.feed()
    this.#feed()
    // The steps of the maintenance are short, and should meet calls even under a light load.
    this.#world.on('maintenance', () => clock.setTimer(millis(0), () => this.#feedOnce()))
  }

  /** Resolves with the code of the error, if there is one. */
  async send(name: string, args = {}, given = undefined): Promise<string | undefined> {
    const { network, clock, findings } = this.#world
    const client = given ?? network.connect(clock, Infinity)
    const job = `call ${++this.#jobs}`
    const method = name === 'look' || name === 'audit' ? 'query' : 'call'
    this.#unanswered += 1
    try {
      const number = await client[method](name, { job, ...args })
      if (method === 'call') this.#answers.set(job, number)
      return undefined
    } catch ({ code, message }) {
      const isNeedless = freeingCommands.includes(name) && code === 'ERR_HOTPAIR_TABLES_FULL'
      if (isNeedless || !tableCodes.includes(code))
        findings.report('S6', `${name} has failed with ${code}: ${message}`)
      this.#answers.set(job, undefined)
      return code
    } finally {
      this.#unanswered -= 1
      if (given === undefined) void client.close()
    }
  }

  async finish(): Promise<void> {
    const world = this.#world
    const report = (text: string) => world.findings.report('S2', text)
    let audit = 'no answer'
    void this.send('audit').then((code) => (audit = code))
    if (!(await world.until(() => audit === undefined, 2_000)))
      world.findings.report('S6', `the tables cannot be read in the end: ${audit}`)
    await this.tables.finish()
    const history = this.#history
    const done = new Map(history.map(({ job, number }) => [job, number]))
    for (const { job, number } of history)
      if (done.get(job) !== number) report(`${job} has taken effect twice`)
    for (const job of this.#missingJobs) report(`the ${job} has disappeared`)
    for (const [job, number] of this.#answers)
      if (done.get(job) !== number) report(`${job} has another effect than its answer says`)
    const lagging = new Set(Array.from(this.#parts.unreadable, topicOf))
    const mayLag = (job: string) => lagging.has(topicOf(job))
    if (this.#broker instanceof BrokerStream)
      for (const text of this.#broker.checkOrder([...done.keys()], mayLag)) report(text)
    const messages = [...done.keys()].filter((job) => job.startsWith('broker '))
    if (messages.length !== world.judge.acceptedCount)
      report(`${messages.length} of ${world.judge.acceptedCount} messages have taken effect`)
  }

  get #history() {
    const { model } = this.#parts
    return model.historyOf(model.at(rootOf(this.#world.pair.primary).state.head.get(0)))
  }

  /** The timers and effects that have been started, and have not taken effect. */
  get #missingJobs(): string[] {
    const history = this.#history
    const done = new Set(history.map(({ job }) => job))
    return history.flatMap(({ started }) => started).filter((job) => !done.has(job))
  }

  #serviceOf(release: Release) {
    for (const { id, indexes } of release.tables)
      if (indexes.serial?.unique) this.#parts.everUnique.add(id)
    return serviceOf(release, this.#parts)
  }

  #feed(): void {
    const { clock, settings } = this.#world
    this.#feedOnce()
    clock.setTimer(millis(this.#dice.upTo(2 * settings.paceMs)), () => this.#feed())
  }

  #feedOnce(): void {
    const { isFeeding, pair } = this.#world
    if (!isFeeding || this.#dice.upTo(3) < 1) this.#broker.feed()
    if (!isFeeding || this.#idle.length === 0) return
    const client = this.#idle.shift()
    const name = this.#dice.oneOf('work', 'work', 'work', 'work', 'look', 'look', 'addThenFree')
    void this.send(name, {}, client).then((code) => {
      const database = rootOf(pair.primary)?.rows.database
      if (name === 'addThenFree' && !code && database?.room.share() >= 1) this.count('freed')
      this.#idle.push(client)
    })
  }

  async #charge(job: string, { member, sleep }): Promise<void> {
    const { pair, findings } = this.#world
    if (hasKeptResult(rootOf(pair.member(member)).rows.database, job))
      findings.report('S3', `the ${job} runs again, although its result is kept`)
    await sleep(this.#dice.upTo(5, 300))
  }

  #observe({ database, keptTimers }): void {
    const { stored } = this.#parts
    this.#lastJobAt = this.#world.clock.now()
    stored.observe(database)
    if (stored.givesUpIndex(database)) this.counts[counterNames.spare] = 1
    if (keptTimers.size > 100) this.counts[counterNames.manyKept] = 1
  }

  /** Each slice takes time, in which the primary changes rows. */
  #slowRehearsal(member: SimMember<unknown>): void {
    const rehearsal = rootOf(member)?.rows.database.rehearsal
    if (rehearsal === undefined || this.#slowed.has(rehearsal)) return
    const advance = rehearsal.advance.bind(rehearsal)
    let dueAt = 0
    this.#slowed.add(rehearsal)
    rehearsal.advance = () => {
      const now = this.#world.clock.now()
      if (member.role === 'standby' && now < dueAt) return
      dueAt = now + sliceMs
      advance()
    }
  }
}

export function rootOf(member: SimMember<unknown> | undefined) {
  return member?.server.current?.state
}
