/** Which states changed code accepts under an unchanged version. */

import { deserialize, serialize } from 'node:v8'
import t from 'tap'
import { programOf } from '#lib/api/program.js'
import { createMachine } from '#lib/server/machine/create.js'
import { appOf } from '#lib/service/app.js'
import { parseService } from '#lib/service/definition.js'

const history = '0'.repeat(32)
const meta = {
  ...{ history, series: history, epoch: 1, frameNo: 0, formerFrames: 0, stamp: 0, reigns: [] },
  ...{ sources: [], channels: [], skipped: [], pending: [], timers: { settings: 0, entries: [] } },
}
const misfit = (message: RegExp) => ({ code: 'ERR_HOTPAIR_MIGRATE', message })
/** All these have the same text. */
const copying = (defaults: object) => () => structuredClone(defaults)

interface Stored {
  readonly snapshot: Uint8Array
  readonly code: string
}

/** Starts a service with this `init`, applies `change` to its state, and stores it. */
function run(
  init: () => object,
  from?: Stored,
  { change = (_) => {}, version, checkShape } = {},
): Stored {
  const app = appOf(parseService({ init, commands: { change }, migrate: (state) => state }))
  const store = createMachine(app, { checkShape })
  const root = from
    ? store.restore(from.snapshot, () => {}, undefined, { code: from.code, version }).state
    : store.init()
  change(root.state)
  return { snapshot: store.snapshot(meta, root), code: programOf(app).code }
}

const stock = { apple: 1, pear: 5, limits: { daily: 1 } }
const sold = run(copying(stock), undefined, {
  change: (state) => delete state.apple && Object.assign(state, { pear: 'many', limits: {} }),
})

t.test('commands may delete or replace what init() has created', async (t) => {
  t.ok(run(copying(stock), run(copying(stock), sold)), 'in repeated deployments')
  t.ok(
    run(() => ({ ...stock, pear: 6 }), sold),
    'also if init() is written differently',
  )
  t.ok(run(copying(stock), run(copying(stock), sold, { version: '1' })), 'and after a migration')
})

t.test(
  'fields that only the new init() creates are required, unless checkShape is false',
  async (t) => {
    t.throws(() => run(copying({ ...stock, fees: 0 }), sold), misfit(/state\.fees.*checkShape/))
    t.throws(() => run(() => ({ limits: { weekly: 1 } }), sold), misfit(/state\.limits\.weekly/))
    t.throws(() => run(() => ({ limits: [] }), sold), misfit(/state\.limits is of type/))
    t.ok(run(copying({ fees: 0 }), sold, { checkShape: false }))
  },
)

t.test('a snapshot without a shape opens under the same init(), and gets one', async (t) => {
  const [{ checks, ...former }, state] = deserialize(sold.snapshot)
  const old = { ...sold, snapshot: serialize([former, state]) }
  const upgraded = run(copying(stock), old)
  t.throws(() => run(copying({ fees: 0 }), upgraded), misfit(/state\.fees/))
  t.throws(() => run(() => ({ fees: 0 }), old), misfit(/state\.fees/))
})

t.test('an unchanged init() that names its properties is not called again', async (t) => {
  let calls = 0
  const init = () => ({ count: calls++ })
  run(init, run(init))
  t.equal(calls, 1)
})

t.test('an init() that can no longer run does not keep a state from opening', async (t) => {
  t.ok(
    run(
      copying(() => {}),
      sold,
    ),
  )
})
