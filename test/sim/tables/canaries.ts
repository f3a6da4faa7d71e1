/** Known bugs, which the seeds of `--tables` must find. */

import { tableProgramOf } from '#lib/api/program.js'
import type { Canary } from '../storage/canaries.js'

/** Replaces a method of the table program by one that also gets the original. */
function replacing(method: string, replacement): Pick<Canary, 'mode' | 'wraps'> {
  const app = (given) => {
    const tables = tableProgramOf(given)
    if (tables) tables[method] = replacement.bind(tables, tables[method].bind(tables))
    return given
  }
  return { mode: 'tables', wraps: { app } }
}

/** A recovery runs the handlers again, as it does without tables. */
function rerunInRecovery(app, member) {
  function replay(own, root, outcome, process) {
    const isRerun = member.role === 'starting' && !root.rows.maintenance.isUrgent
    return isRerun ? this.execute(root, process) : own(root, outcome, process)
  }
  return replacing('replay', replay).wraps.app(app)
}

/** Both members keep the entry, so their digests agree. */
function keepIndexEntries(execute, root, process) {
  const { database } = root.rows
  const { write } = Object.getPrototypeOf(database)
  const isKept = ({ after }, at) => at === 0 || after !== undefined
  database.write = (changes) => write.call(database, changes.filter(isKept))
  return execute(root, process)
}

/** The sizes, which the members compare, stay the same. */
function forgetKeyTimes(replay, root, outcome, process) {
  replay(root, outcome, process)
  for (const entry of root.tables.keys.values()) entry.at = 0
}

/** A long query reads the live store. */
function forkNothing(execute, root, process) {
  const { store } = root.rows.database
  const own = (name) => store[name].bind?.(store) ?? store[name]
  store.fork = () => new Proxy({}, { get: (_, name) => (name === 'close' ? () => {} : own(name)) })
  return execute(root, process)
}

/** `onExpire` does not run for the rows that have become due during a failover. */
function skipLateExpiry(execute, root, process) {
  const { expires } = root.rows.database.schema.get('holds')
  expires.own ??= expires.onExpire
  expires.onExpire = (tables, entry, ctx) =>
    ctx.now - entry[1].until > 100 || expires.own(tables, entry, ctx)
  return execute(root, process)
}

/** As in release 0.5.0, a member takes a batch without its position. */
function repeatBatches({ network }): void {
  const rowsOf = network.rowsOf.bind(network)
  const forgetful = (control) => {
    const write = Object.getPrototypeOf(control).import.bind(control)
    control.import = (batch, signal) =>
      write(batch.step ? batch : { ...batch, id: undefined }, signal)
    return control
  }
  network.rowsOf = (id) => rowsOf(id) && forgetful(rowsOf(id))
}

/** As in release 0.5.0, the member that a client has moved to repeats its long query. */
function refuseClaims(server) {
  const { longQueries } = server
  const onClaim = longQueries.onClaim.bind(longQueries)
  longQueries.onClaim = (message) =>
    message.action.startsWith('claim')
      ? longQueries.send({ ...message, action: 'refuse' })
      : onClaim(message)
  return server
}

export const tableCanaries: Readonly<Record<string, Canary>> = {
  'recovery-reruns-handlers': {
    breaks: 'S2',
    mode: 'tables',
    firstSeed: 3,
    wraps: { app: rerunInRecovery },
  },
  'long-query-without-snapshot': {
    breaks: 'S5',
    firstSeed: 6,
    ...replacing('execute', forkNothing),
  },
  'long-query-repeated-on-peer': {
    breaks: 'S5',
    mode: 'tables',
    firstSeed: 115,
    wraps: { server: refuseClaims },
  },
  'import-repeats-batch': { breaks: 'S2', mode: 'tables', firstSeed: 2, plant: repeatBatches },
  'late-expiry-skipped': { breaks: 'S5', ...replacing('execute', skipLateExpiry) },
  'index-entry-kept': { breaks: 'S5', ...replacing('execute', keepIndexEntries) },
  'standby-bookkeeping-altered': { breaks: 'S5', ...replacing('replay', forgetKeyTimes) },
  'snapshot-left-open': {
    breaks: 'S8',
    ...replacing('capture', (capture, root) => ({ ...capture(root), close() {} })),
  },
}
