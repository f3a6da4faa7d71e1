/** The code of a release. What a handler does follows from the name of its job, and from the rows. */

import { table } from 'hotpair/service'
import { z } from 'zod'
import { parseService } from '#lib/service/definition.js'
import { wrappedHandler } from '#lib/service/fingerprint.js'
import type { Database } from '#lib/tables/database.js'
import { streamOf } from '../random.js'
import { Dice } from '../storage/dice.js'
import { isUnfit, type Model, type ModelState, ModelTable } from './model.js'
import { failsFor, type Release, type Releases, type TableRelease } from './releases.js'
import { type Checks, converted, TableUser } from './table-user.js'

export interface ServiceParts extends Checks {
  readonly seed: number
  readonly model: Model
  readonly releases: Releases
  /** The messages that have failed by a `migrate`. */
  readonly unreadable: Set<string>
  /** That of the member which has handed these tables to a handler. */
  databaseOf(tables: object): Database
}

/** More than the failed timers that are retried. */
const burstTimers = 110
/** The errors that an application must expect of its own writes. */
const ownCodes = ['DUPLICATE', 'TABLE_KEY', 'ROW_INVALID'].map((code) => `ERR_HOTPAIR_${code}`)

/** The fingerprint has the text of a class, but of other schemas a number that differs between runs. */
const asClass = (schema) => Object.assign(class {}, { '~standard': schema['~standard'] })

const full = z.object({
  ...{ format: z.number(), trail: z.number(), shelf: z.number(), group: z.string() },
  ...{ serial: z.number().optional(), tag: z.unknown().optional() },
  ...{ note: z.string().optional(), pad: z.string() },
  secret: z.string().transform(converted).optional(),
})
const keySchema = asClass(z.number())
const rowSchemas = {
  full: asClass(full),
  narrow: asClass(full.omit({ note: true })),
  strict: asClass(full.extend({ tag: z.string().optional() })),
}

function declarationOf(release: TableRelease, releases: Releases) {
  const { id, version, style, schema, indexes } = release
  const stepTo = (to: number) => (row, key) => {
    if (failsFor(release, to, key)) throw new Error('a faulty step')
    // A row of another version must not pass as converted.
    return releases.step(id, { ...row, format: to - 1 }, key)
  }
  const versions = Array.from({ length: version - 1 }, (_, at) => at + 2)
  const migrate =
    style === 'steps'
      ? Object.fromEntries(versions.map((to) => [to, stepTo(to)]))
      : (row, from, key) => versions.slice(from - 1).reduce((at, to) => stepTo(to)(at, key), row)
  return table({
    ...{ indexes, ...(version > 1 && { version, migrate }) },
    ...(schema && { key: keySchema, row: rowSchemas[schema] }),
  })
}

export function serviceOf(release: Release, parts: ServiceParts) {
  const handler =
    (kind: Kind, method: string) =>
    (tables, { job, ...args }, ctx) => {
      const run = new Run({ parts, release, tables, kind, job, ctx })
      run[method](args)
      return run.end()
    }
  const hook = handler('hook', 'work')
  const methods = ['work', 'fill', 'drain', 'addThenFree', 'burst', 'repair']
  const commands = Object.fromEntries(methods.map((name) => [name, handler('command', name)]))
  // The fingerprint is made of the handlers' text, which is the same in all releases.
  commands.work[wrappedHandler] = new Function(`// ${release.number}`)
  return parseService({
    tables: {
      head: table(),
      ...Object.fromEntries(
        release.tables.map((each) => [each.name, declarationOf(each, parts.releases)]),
      ),
    },
    renamed: Object.fromEntries(
      release.tables.flatMap(({ name, formerNames }) => formerNames.map((each) => [each, name])),
    ),
    commands,
    queries: { look: handler('query', 'look'), audit: handler('query', 'audit') },
    effects: { charge: { run() {}, done: (tables, job, _, ctx) => hook(tables, { job }, ctx) } },
    onMessage: (tables, { data }, ctx) => void hook(tables, { job: `${Buffer.from(data)}` }, ctx),
    onTimer: (tables, { name }, ctx) => void hook(tables, { job: name }, ctx),
    deliver: () => {},
    limits: { tableBytes: release.tableBytes },
  })
}

type Kind = 'command' | 'query' | 'hook'

interface RunParts {
  readonly parts: ServiceParts
  readonly release: Release
  readonly tables
  readonly kind: Kind
  readonly job: string
  readonly ctx
}

/** One run of a handler. */
class Run {
  readonly #given: RunParts
  readonly #dice: Dice
  readonly #state: ModelState

  constructor(given: RunParts) {
    const { parts, tables, kind, job } = given
    const before = parts.model.at(tables.head.get(0))
    this.#given = given
    // The timers of a burst do the same, so that one obstacle holds up all of them.
    this.#dice = new Dice(streamOf(parts.seed, job.replace(/^timer \d+/, 'timer')))
    this.#state = kind === 'query' ? before : parts.model.after(before, job)
  }

  /** Returns the number of the new state. */
  end(): number {
    const { tables, kind } = this.#given
    if (kind !== 'query') tables.head.set(0, this.#state.number)
    return this.#state.number
  }

  /** Some jobs only read, and some go on after any error. */
  work(): void {
    const dice = this.#dice
    const { kind, job, parts } = this.#given
    const [writes, ignoresErrors] = [dice.oneOf(false, true, true), dice.upTo(10) < 1]
    if (kind === 'command' && dice.oneOf(false, true)) this.#start('effect', `effect of ${job}`)
    if (!job.startsWith('timer') && dice.upTo(5) < 1) this.#start('timer', `timer of ${job}`)
    for (let left = dice.oneOf(1, 2, 3); left > 0; left -= 1) {
      try {
        this.#use(this.#someTable())[writes ? dice.oneOf('read', 'write', 'write') : 'read']()
      } catch (error) {
        if (error.code === 'ERR_HOTPAIR_MIGRATE' && job.startsWith('broker ') && !ignoresErrors)
          parts.unreadable.add(job)
        if (ignoresErrors || ownCodes.includes(error.code)) continue
        if (kind === 'hook') parts.count(`kept ${job.split(' ')[0]}`)
        throw error
      }
    }
  }

  look(): void {
    this.#use(this.#someTable()).read()
  }

  audit(): void {
    for (const each of this.#given.release.tables) this.#use(each).readAll()
  }

  fill({ id, rows }): void {
    this.#use(this.#given.release.tables[id]).fill(rows)
  }

  drain({ id, rows }): void {
    const release = this.#given.release.tables[id]
    const user = this.#use(release)
    for (const key of this.#modelOf(release).keys.slice(0, rows)) user.delete(key)
  }

  addThenFree(): void {
    this.#use(this.#someTable()).addThenFree()
  }

  burst(): void {
    const delayMs = this.#dice.upTo(100)
    for (let at = 0; at < burstTimers; at += 1)
      this.#start('timer', `timer ${at} of ${this.#given.job}`, delayMs)
  }

  /** Deletes the rows for which a rehearsal of `release` may fail. */
  repair({ release }): void {
    for (const own of this.#given.release.tables) {
      const wanted = release.tables[own.id]
      if (wanted === undefined || wanted.version < own.version) continue
      const [user, model, serials] = [this.#use(own), this.#modelOf(wanted), new Set()]
      for (const key of model.keys) {
        const { serial = -key, tag } = model.get(key)
        if (model.mayFail(key) || isUnfit(tag) || serials.has(serial)) user.delete(key)
        else serials.add(serial)
      }
    }
  }

  #start(kind: 'timer' | 'effect', job: string, delayMs = this.#dice.upTo(20, 800)): void {
    const { ctx } = this.#given
    if (kind === 'timer') ctx.setTimer(job, delayMs)
    else ctx.start('charge', job, { key: job })
    this.#state.started.push(job)
  }

  #someTable(): TableRelease {
    return this.#dice.oneOf(...this.#given.release.tables)
  }

  #modelOf(release: TableRelease): ModelTable {
    return new ModelTable(this.#given.parts.model, this.#state, release)
  }

  #use(release: TableRelease): TableUser {
    const { parts, tables, kind } = this.#given
    return new TableUser({
      ...{ checks: parts, dice: this.#dice, release },
      table: tables[release.name],
      model: this.#modelOf(release),
      database: parts.databaseOf(tables),
      maxBytes: this.#given.release.tableBytes * (kind === 'hook' ? 1.25 : 1),
    })
  }
}
