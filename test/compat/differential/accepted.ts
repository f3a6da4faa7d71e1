/**
 * The only differences from a release that are accepted. `0.4.0+` is 0.4.0 against this build with
 * `compatibility: '0.4'`, so an entry that lacks it is a default of 0.5.0 which that option undoes.
 */

import { isDeepStrictEqual } from 'node:util'
import { copyOfRow } from '#lib/tables/initial-row.js'
import { encodeField } from '#lib/tables/keys.js'
import { attempt } from '#lib/util/attempt.js'
import { schemas, show } from './service.js'

const unreadable = 'ERR_HOTPAIR_MIGRATE'
const outdated = 'ERR_HOTPAIR_TABLE_VERSION'
const invalidKey = 'throws ERR_HOTPAIR_TABLE_KEY'
const isUnreadable = (run) => run?.result === `throws ${unreadable}`

const valuesOf = (run) => (run?.method === 'get' && run.index?.unique ? [run.args[0]].flat() : [])
const seeksNull = (run) => valuesOf(run).includes(null)
const findsNulls = (run) =>
  run.value !== undefined &&
  run.index.fields.every((field, at) => valuesOf(run)[at] !== null || run.value?.[field] === null)

const modifiesRow = (run) => run?.method === 'update' && /Object\.assign/.test(run.args[1])
const resultAsStored = (run) =>
  run?.value === undefined ? run?.result : show(copyOfRow(run.value))

const renamesToNewTable = ({ definition: { renamed }, known }, table?) =>
  Object.entries(renamed).some(
    ([former, name]) => known.has(former) && !known.has(name) && name === (table ?? name),
  )
const renamesToKnown = ({ definition: { renamed }, known }, table) =>
  Object.entries(renamed).some((names) => names.includes(table) && known.has(names[1]))

const rowsOf = ({ shown, ours }) =>
  [shown.rowsBefore?.[ours?.table], shown.rows[ours?.table]].flat().filter(Array.isArray)

/** Whether the handler of one of these steps has failed by a `migrate`. */
const hasKept = ({ history }, types) =>
  history.some(
    ({ step, runs }) => types.includes(step.type) && [...runs.values()].some(isUnreadable),
  )

/** The rows of a table before and after the step. */
const storedRowsOf = (shown, table) => rowsOf({ shown, ours: { table } }).map(([, row]) => row)
/** Whether the schema refuses a row, or gives one of its values another. */
function changesValues(schema, row): boolean {
  const { success, data } = schema.safeParse(row)
  const isChanged = (field) => field in data && !isDeepStrictEqual(data[field], row[field])
  return !success || Object.keys(row).some(isChanged)
}
const isWrite = (run) => ['set', 'update'].includes(run?.method)
const repeats = (schema) => [schemas.doubling, schemas.parsing].includes(schema)
/** A lookup has found nothing, although `set` would store its argument as the key of a row. */
function missesRow(run, shown): boolean {
  const isLookup = ['get', 'has', 'delete'].includes(run.method) && !run.index
  if (!isLookup || run.value || !run.declared?.key) return false
  const { data } = run.declared.key.safeParse(run.args[0])
  return data !== run.args[0] && rowsOf({ shown, ours: run }).some(([key]) => key === data)
}
const hasDeclared = ({ history }, holds) =>
  history.some(({ definition }) => Object.values(definition.tables ?? {}).some(holds))

export const accepted = [
  // What 0.5.0 got wrong. The comparison with 0.4.0 checks the new result.
  {
    against: ['0.5.0'],
    reason: 'a write converted a stored value again, or refused it',
    matches: ({ shown }) =>
      [...shown.runs.values()].some(
        (run) =>
          isWrite(run) &&
          run.declared?.row &&
          storedRowsOf(shown, run.table).some(
            (row) => row instanceof Object && changesValues(run.declared.row, row),
          ),
      ),
  },
  {
    against: ['0.5.0'],
    reason: 'migrate converted a stored value again, or refused it',
    matches: (facts) => hasDeclared(facts, ({ row, version }) => version > 1 && repeats(row)),
  },
  {
    against: ['0.5.0'],
    reason: 'a field that the other branch of a union knows came back',
    matches: ({ table, ours, shown }) =>
      shown.definition.tables?.[table ?? ours?.table]?.row === schemas.union &&
      storedRowsOf(shown, table ?? ours.table).some((row) => row?.y === 2 && !('x' in row)),
  },
  {
    against: ['0.5.0'],
    reason: 'a command replaced or failed to delete a row that its lookup had missed',
    matches: ({ part, ours, shown }) =>
      part === 'answer' &&
      ours.startsWith('ERR_HOTPAIR_TABLE_KEY') &&
      [...shown.runs.values()].some((run) => missesRow(run, shown)),
  },
  {
    against: ['0.5.0'],
    reason: 'a cursor did not name the version of a rewritten index',
    matches: ({ theirs, ours }) =>
      ours?.method === 'page' &&
      ours.index &&
      ours.declared.version > 1 &&
      isDeepStrictEqual(ours.value?.rows, theirs?.value?.rows ?? null),
  },
  {
    against: ['0.5.0'],
    reason: 'count read the rows of an index, and failed for an unreadable one',
    matches: ({ theirs, ours }) => ours?.method === 'count' && ours.index && isUnreadable(theirs),
  },
  {
    against: ['0.5.0'],
    reason: 'a unique index looks for a row that stores null',
    matches: ({ theirs, ours }) =>
      seeksNull(ours) &&
      theirs?.result === 'undefined' &&
      (findsNulls(ours) || isUnreadable(ours) || ours.result === `throws ${outdated}`),
  },
  {
    against: ['0.5.0'],
    reason: 'update() passes its initial row itself',
    matches: ({ theirs, ours }) =>
      ours?.method === 'update' &&
      // A named property of bytes is no data, and is not undone.
      (!ours.changesArguments || ArrayBuffer.isView(ours.args[2])) &&
      resultAsStored(ours) === resultAsStored(theirs),
  },
  {
    against: ['0.5.0'],
    reason: 'an abandoned table never replaces one that exists',
    matches: ({ table, history }) => history.some((each) => renamesToKnown(each, table)),
  },
  {
    against: ['0.5.0'],
    reason: 'an unreadable row holds only the messages of its topic',
    matches: (facts) =>
      facts.step.type === 'message' &&
      facts.part === 'operation' &&
      !facts.theirs &&
      hasKept(facts, ['message']),
  },

  // Where 0.5.0 contradicts 0.4.0.
  {
    against: ['0.4.0'],
    reason: 'for a null, a unique index gives no row that lacks the field, and no error',
    matches: ({ theirs }) =>
      seeksNull(theirs) && theirs.result !== 'undefined' && !findsNulls(theirs),
  },
  {
    against: ['0.4.0'],
    reason: 'a function of update() that changes its row leaves the initial row as it was',
    matches: ({ ours }) => modifiesRow(ours),
  },
  {
    against: ['0.4.0'],
    reason: 'update() copies a frozen row, because non-strict code may assign to it',
    matches: ({ theirs, ours }) =>
      ours?.method === 'update' &&
      ours.args[2] instanceof Object &&
      Object.isFrozen(ours.args[2]) &&
      ours.result === theirs?.result,
  },
  {
    against: ['0.4.0'],
    reason: 'an entry of renamed also renames a table',
    matches: ({ step, part, ours, history }) =>
      part === 'rows'
        ? ['deploy', 'rollback', 'open'].includes(step.type) &&
          history.some((each) => renamesToNewTable(each))
        : // An empty table shows it only by the unique index that it has brought along.
          ours?.result === 'throws ERR_HOTPAIR_DUPLICATE' &&
          history.some((each) => renamesToNewTable(each, ours.table)),
  },
  {
    against: ['0.4.0'],
    reason: 'a message that fails by a migrate is kept, with the later ones of its topic',
    matches: (facts) =>
      facts.part === 'operation' && !(facts.theirs && facts.ours) && hasKept(facts, ['message']),
  },

  // What 0.4.0 got wrong.
  {
    against: ['0.4.0', '0.4.0+'],
    reason: 'a timer or a result that fails by a migrate was lost',
    matches: (facts) =>
      facts.part === 'operation' && !facts.theirs && hasKept(facts, ['timer', 'effect']),
  },
  {
    against: ['0.4.0', '0.4.0+'],
    reason:
      'a table of a later version refuses former code only if it has rows, and then before any range',
    matches: ({ theirs, ours }) =>
      (theirs === outdated && ours?.length === 0) ||
      (theirs?.result === invalidKey && ours?.result === `throws ${outdated}`),
  },
  {
    against: ['0.4.0', '0.4.0+'],
    reason: 'a call that fails by a migrate has not been executed',
    matches: ({ part, theirs, ours }) =>
      part === 'answer' &&
      ours === theirs.replace(`${unreadable} executed`, `${unreadable} not-executed`),
  },
  {
    against: ['0.4.0', '0.4.0+'],
    reason: 'an index gave the key of an unreadable row, in a place that may be wrong',
    matches: (facts) =>
      facts.ours?.index &&
      isUnreadable(facts.ours) &&
      rowsOf(facts).some(([, row]) => row === unreadable),
  },
  {
    against: ['0.4.0', '0.4.0+'],
    reason:
      'a row with one unfit indexed field could not be found by the others, or be written again',
    matches: (facts) =>
      (facts.ours?.index?.fields.length > 1 || facts.theirs?.result === invalidKey) &&
      rowsOf(facts).some(([, row]) =>
        ['x', 'y'].some(
          (field) => Object.hasOwn(Object(row), field) && !attempt(() => encodeField(row[field])),
        ),
      ),
  },
]
