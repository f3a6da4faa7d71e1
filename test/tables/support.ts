import { defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'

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
