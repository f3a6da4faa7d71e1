import { defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { exportRows } from '#lib/service/rows/export.js'
import { RowImport } from '#lib/service/rows/import.js'
import { Database } from '#lib/tables/database.js'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { Maintenance } from '#lib/tables/maintenance.js'
import { parseSchema } from '#lib/tables/schema.js'
import { tablesOf } from '#lib/tables/table.js'

/** Versions of a service whose command and query run any function of the test. */
export function scripted() {
  const scripts = []
  const run = (tables, index, ctx) => scripts[index](tables, ctx)
  return {
    define: (parts = {}) =>
      defineService({ tables: { rows: table() }, commands: { run }, queries: { run }, ...parts }),
    on: (caller) => ({
      write: (script, options) => caller.call('run', scripts.push(script) - 1, options),
      read: (script, options) => caller.query('run', scripts.push(script) - 1, options),
    }),
  }
}

export async function simulate(parts, options) {
  const { define, on } = scripted()
  const pair = await simulateService(define(parts), options)
  const standby = () => (pair.primary === 'a' ? 'b' : 'a')
  /** Restarts the standby with other code. */
  const install = async (next) => {
    const id = standby()
    pair.install(id, { service: define(next) })
    pair.restart(id)
    await pair.until(() => pair.isPaired)
  }
  const switchover = async () => {
    const next = standby()
    pair.switchover()
    await pair.until(() => pair.primary === next && pair.isPaired)
  }
  const failover = async () => {
    const next = standby()
    pair.restart(pair.primary)
    await pair.until(() => pair.primary === next && pair.isPaired)
  }
  return { pair, define, on, standby, install, switchover, failover, ...on(pair) }
}

export function fill(count, rowOf) {
  return ({ rows }) => {
    for (let key = 0; key < count; key += 1) rows.set(key, rowOf(key))
  }
}

export function faultsOf({ faults }) {
  return faults.map(({ error }) => error.code.replace('ERR_HOTPAIR_', ''))
}

export const withRows = (options, more = {}) => ({ tables: { rows: table(options), ...more } })

/** A primary without a pair, after its first step. `options` are those of the table `rows`. */
export function open(store, options, { tables: all, renamed, service, peer = {}, ...given } = {}) {
  const limits = { rowBytes: 1e6, transactionBytes: 1e6, tableBytes: Infinity, code: 'code' }
  const warnings = []
  const database = new Database(store, parseSchema(all ?? { rows: options }, renamed, service), {
    ...{ ...limits, ...given },
    warn: ({ message }) => warnings.push(message),
  })
  const maintenance = new Maintenance(database, {
    limits: {},
    peerNames: () => peer.names,
    hasOlderPeer: () => peer.isOlder,
  })
  const tables = tablesOf(database)
  const { rehearsal } = database
  maintenance.step()
  return {
    ...{ ...tables, database, maintenance, rehearsal, warnings },
    stored: (name = 'rows') => database.bindings.get(name),
    rehearse() {
      while (rehearsal.hasWork) maintenance.step()
      return rehearsal.status
    },
    finish() {
      while (maintenance.hasWork) maintenance.step()
    },
    write(script, isKept = true, args?) {
      database.begin('command')
      Object.assign(database, { handler: script, args })
      try {
        const result = script(tables, args)
        database.end(isKept)
        return result
      } catch (error) {
        database.end(false)
        throw error
      }
    },
  }
}

/** The lines of `hotpair rows` for the table `rows`. */
export async function exportOf({ database }): Promise<string[]> {
  let text = ''
  await exportRows({ database, pace: { pause() {} } }, { table: 'rows' }, (lines) => {
    text += lines
  })
  return text.trim().split('\n').slice(1, -1)
}

/** Imports lines into the table `rows`. Throws for a bad one. */
export function importTo({ database, write }, records: readonly string[]): void {
  const batch = new RowImport(database, { table: 'rows', keys: [], records })
  for (let first = 0; first < records.length;) {
    const { count, failure } = write(() => batch.write(first, () => true))
    if (failure) throw Object.assign(new Error(failure.message), failure)
    first += count
  }
}

/** A store whose table `rows` has the keys from 0 to 999. */
export function filled(options = {}, rowOf = (n) => ({ n })) {
  const store = new HeapRowStore()
  open(store, options).write(fill(1_000, rowOf))
  return store
}

export const codeOf = (name: string) => ({ code: `ERR_HOTPAIR_${name}` })
