/** Makes services of a generated program, and notes what each of their operations does. */

import { inspect } from 'node:util'
import { z } from 'zod'
import { names, notData } from './programs.js'

export const show = (value) =>
  inspect(value, { depth: null, breakLength: Infinity, maxArrayLength: null, maxStringLength: 40 })
const nameOf = (error) => error?.code ?? error?.name

/** Needs several steps of a rewrite or a build. */
const manyRows = 300
const recentMethods = ['count', 'page']
const checked = z.looseObject({ x: z.union([z.number(), z.string()]).nullish() })
const withX = (x) => z.looseObject({ x: x.nullish() })
export const schemas = {
  loose: checked,
  stripping: z.object({ x: z.any().optional() }),
  coercing: withX(z.coerce.string()),
  normalizing: withX(z.union([z.number(), z.string().toUpperCase()])),
  default: z.looseObject({ y: z.any().default('none') }),
  computing: checked.transform((row) => ({ ...row, hasX: row.x !== undefined })),
  union: z.union([
    z.object({ y: z.literal(2) }),
    z.object({ x: z.any().optional(), y: z.any().optional() }),
  ]),
  doubling: withX(z.number().transform((x) => 2 * x)),
  parsing: withX(z.string().transform((x) => x.length)),
}
const keySchema = z.union([z.number(), z.string().toUpperCase()])
const migrations = {
  defaults: (row) => ({ y: 'a', ...row }),
  'by version': (row, from, key) => ({ ...row, from, key }),
  swap: (row, _from) => ({ ...row, x: row?.y, y: row?.x }),
  failing: (row, _from, key) => (key === 2 || key === 'a' ? undefined : row),
}

export class Services {
  /** The last run of each operation, by its place in the program. */
  readonly runs = new Map()
  /** The tables that some code has declared before the last one. */
  earlierTables = new Set<string>()
  /** What the query `rows` has last read. Not every row could be its result. */
  rows
  readonly #versions = new Map<string, number>()
  readonly #program
  readonly #options

  /** `options` are added to each definition. */
  constructor(program, options = {}) {
    this.#program = program
    this.#options = options
  }

  /** The definition of the next code. */
  define({ tables, queries: queried, renamed: places }) {
    const { state, isRecent } = this.#program
    const declaredNames = tables.map(({ name }) => name)
    const queries = queried.map((at) => declaredNames[at])
    const targets = [...queries, ...(isRecent && state === 'tables' ? declaredNames : [])]
    const renamed = {}
    for (const target of places.map((at) => targets[at % targets.length])) {
      // A query may also have had the name of a present table.
      const free = names.filter((name) => !queries.includes(name) && !(name in renamed))
      const former =
        free.find((name) => !declaredNames.includes(name)) ?? (queries.includes(target) && free[0])
      if (former) renamed[former] = target
    }
    this.earlierTables = new Set(this.#versions.keys())
    const declared = Object.fromEntries(
      tables.map((each) => [each.name, this.#declare(each, renamed)]),
    )
    const all = state === 'tables' ? declared : { jobs: {}, queue: {}, users: {} }
    const run = (from, { at, ops }, ctx) => this.#run({ declared: all, from, at, ops, ctx })
    const hook = (from, job, ctx) => {
      from.hooks.set(job.at, (from.hooks.get(job.at) ?? 0) + 1)
      return run(from, job, ctx)
    }
    const init = () =>
      Object.fromEntries([...Object.keys(all), 'hooks'].map((name) => [name, new Map()]))
    return {
      ...(state === 'tables'
        ? { tables: { ...declared, hooks: {} } }
        : { init, ...(state !== 'plain' && { [state]: true }) }),
      ...{ renamed, errors: { REFUSED: {} }, deliver() {}, ...this.#options },
      ...(state === 'tables' && { limits: { rowBytes: 2_048 } }),
      commands: {
        run,
        timer: (_from, job, ctx) => ctx.setTimer('timer', 1, job),
        effect: (_from, job, ctx) => void ctx.start('effect', job),
      },
      queries: {
        ...Object.fromEntries(queries.map((name) => [name, () => name])),
        run,
        rows: (from) => {
          this.rows = Object.fromEntries(
            Object.entries(from).map(([name, rows]) => [name, rowsOf(rows)]),
          )
        },
      },
      effects: {
        effect: {
          ...{ run: runEffect, retry: { attempts: 1 } },
          done: (from, job, result, ctx) =>
            void hook(from, { ...job, at: `${job.at} ${result.ok}` }, ctx),
        },
      },
      onTimer(from, { name, value }, ctx) {
        // A failed timer would be retried at times that differ between the builds.
        ctx.clearTimer(name)
        hook(from, value, ctx)
      },
      onMessage: (from, { data }, ctx) => void hook(from, JSON.parse(`${Buffer.from(data)}`), ctx),
    }
  }

  #declare({ name, indexes, raise, migrate, isChecked, schema, hasKeySchema }, renamed) {
    const known = [name, ...Object.keys(renamed).filter((former) => renamed[former] === name)]
    const version = Math.max(...known.map((each) => this.#versions.get(each) ?? 1)) + raise
    this.#versions.set(name, version)
    return {
      indexes: Object.fromEntries(indexes.map((index) => [index.fields.join(''), index])),
      ...(version > 1 && { version, migrate: migrations[migrate] }),
      ...(isChecked && this.#program.isRecent && { row: checked }),
      ...(schema && { row: schemas[schema] }),
      ...(hasKeySchema && { key: keySchema }),
    }
  }

  /** Returns the last result, so that it passes through the codec of calls. */
  #run({ declared, from, at, ops, ctx }) {
    const isUnchecked = ['plain', 'atomic'].includes(this.#program.state)
    let result: unknown
    for (const [place, { source, isCaught }] of ops.entries()) {
      // Such a state would take the value, and then no standby could join.
      if (isUnchecked && notData.some((each) => source.includes(each))) continue
      const run = { source }
      this.runs.set(`${at}.${place}`, run)
      try {
        const scope = this.#scopeOf(run, declared, from)
        result = new Function('ctx', ...Object.keys(scope), `return ${source}`)(
          ctx,
          ...Object.values(scope),
        )
        run.result = show(result)
      } catch (error) {
        run.result = `throws ${nameOf(error)}`
        if (!isCaught) throw error
      }
    }
    return result
  }

  /** What operations can call. `run` gets the facts by which a difference is judged. */
  #scopeOf(run, declared, from) {
    const table = (at) => {
      const names = Object.keys(declared)
      run.table = names[at % names.length]
      run.declared = declared[run.table]
      return from[run.table]
    }
    const index = (at, which) => {
      const rows = table(at)
      const indexes = Object.values(declared[run.table].indexes ?? {})
      run.index = indexes[which % indexes.length]
      return rows.by(run.index?.fields.join('') ?? 'none')
    }
    return {
      ...{
        table,
        index,
        fail: (error) => {
          throw error
        },
      },
      comparing: (change) =>
        typeof change === 'function' ? Object.assign(change, { isComparing: true }) : change,
      clear: (rows) => [...rows.keys()].filter((key) => rows.delete(key)).length,
      fill(rows) {
        for (let key = 100; key < 100 + manyRows; key += 1) rows.set(key, { x: key, y: -key })
      },
      use: (target, method, ...args) =>
        use(
          run,
          target,
          this.#program.isRecent || !recentMethods.includes(method) ? method : 'range',
          args,
        ),
    }
  }
}

export function runEffect({ fails }) {
  if (fails) throw new Error('the provider refuses')
  return 1
}

/** Calls a method. A program can also see whether it changes its arguments, and hands them back. */
function use(run, target, method, args) {
  const objects = args.filter((each) => typeof each === 'object' && each !== null)
  const [before, aliases] = [show(objects), []]
  const noted = (value) => {
    aliases.push(objects.indexOf(value))
    return value
  }
  const comparing = (change) => (row) => {
    aliases.push(objects.length > 0 && row === objects.at(-1))
    return change(row)
  }
  const given = args.map((each) => (each?.isComparing ? comparing(each) : each))
  Object.assign(run, { method, args })
  try {
    const result = noted(target[method](...given))
    run.value = result?.next ? [...result] : result
    return run.value
  } finally {
    Object.assign(run, { aliases: show(aliases), changesArguments: show(objects) !== before })
  }
}

function attempt(read) {
  try {
    return read()
  } catch (error) {
    // It must wait, as any call would.
    if (nameOf(error) === 'ERR_HOTPAIR_INDEX_PENDING') throw error
    return nameOf(error)
  }
}

const rowsOf = (rows) =>
  attempt(() => Array.from(rows.keys(), (key) => [key, attempt(() => rows.get(key))]))
