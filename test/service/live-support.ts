/** A counter for the tests of live queries, as objects or as tables. */

import { defineService, error, event, table } from 'hotpair/service'

export const runs = { count: 0 }

const init = () => ({ rows: new Map() })
export const kinds = {
  strict: { strict: true, init },
  logged: { strict: true, init, queryMode: 'logged' },
  tables: { tables: { rows: table() } },
}

const countOf = ({ rows }) => rows.get('count')?.n ?? 0

function add(state, by = 1) {
  state.rows.set('count', { n: countOf(state) + by })
  return countOf(state)
}

export function counterOf(options: object = kinds.strict, queries = {}) {
  return defineService({
    errors: { TOO_HIGH: error(409) },
    events: { added: event() },
    commands: {
      add,
      addByTimer: (_state, _args, ctx) => void ctx.setTimer('add', 500),
      addByEffect: (_state, _args, ctx) => void ctx.start('add'),
    },
    onTimer: (state) => void add(state),
    effects: { add: { run: async () => {}, done: (state) => add(state) } },
    queries: {
      count(state) {
        runs.count += 1
        return countOf(state)
      },
      mine: (state, _args, { caller }) => `${caller} ${countOf(state)}`,
      echo: (_state, value) => value,
      zero(state, _args, ctx) {
        if (countOf(state) > 0) throw ctx.error('TOO_HIGH', countOf(state))
        return 0
      },
      ...queries,
    },
    ...options,
  })
}

/** The results so far, followed by `end` or the code of the error. */
export function collect(results: AsyncIterable<unknown>): unknown[] {
  const seen = []
  const read = async () => {
    for await (const result of results) seen.push(result)
  }
  read().then(
    () => seen.push('end'),
    ({ code }) => seen.push(code.replace('ERR_HOTPAIR_', '')),
  )
  return seen
}
