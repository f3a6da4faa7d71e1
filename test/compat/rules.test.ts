// suite: integration, alone
/** A log replays as it ran, although later releases give the same handlers other results. */

import { join } from 'node:path'
import { connect } from 'hotpair/client'
import t from 'tap'
import { installFormer, skip } from '../process/former.js'
import { failureOf } from '../service/support.js'
import { ids, ProcessPair } from '../support/process-pair.js'

t.jobs = 2

const source = `import { types } from 'node:util'
const uses = {
  bytes: ({ bytes }) => (ArrayBuffer.isView(bytes) ? bytes.slice() : { ...bytes })[0],
  isMap: ({ map, set }) => [types.isMap(map), types.isSet(set), [...map], [...set.entries()]],
  clone: ({ map }) => structuredClone(map),
  heir: ({ map }) => Object.create(Object.getPrototypeOf(map)).size,
  builtIn: ({ map }) => Map.prototype.has.call(map, 1),
  tag: ({ error }) => Object.prototype.toString.call(error),
  compile: ({ pattern }) => pattern.compile('b').missing(),
  pattern: ({ pattern }) => pattern.source,
  start: (_, ctx) => ctx.start('mail', 1, 'third').name,
}
export default {
  atomic: true,
  init: () => ({
    bytes: new Float64Array(2100).fill(4), map: new Map([[1, 2]]), set: new Set([3]),
    error: Object.assign(new Error(), { stack: '' }), pattern: /a/, seen: {},
  }),
  commands: { use: (state, name, ctx) => (state.seen[name] = uses[name](state, ctx)) },
  queries: { seen: ({ seen }) => seen, names: () => Object.keys(uses) },
  effects: { mail: { run() {} } },
}`

const of03 = { bytes: 4, builtIn: undefined, tag: '[object Object]', pattern: 'b', start: 'mail' }
const of04 = { bytes: undefined, tag: '[object Error]', pattern: 'a', start: undefined }
const programOf = (release) => ({ program: release && join(installFormer(release), 'cli/main.js') })

for (const [writer, peer, isAlone, expected] of [
  ['0.3.0', undefined, false, of03],
  ['0.4.0', undefined, false, of04],
  // These frames have version 1, but their handlers have run as under version 2.
  ['0.4.0', '0.3.0', true, of04],
  [undefined, '0.3.0', false, of03],
  [undefined, '0.4.0', false, of04],
  [undefined, undefined, false, { ...of04, bytes: 4 }],
]) {
  t.test(`${writer ?? 'this build'} beside ${peer ?? 'this build'}`, { skip }, async (t) => {
    const settings = { service: {}, operator: {}, storage: { sync: 'always' } }
    const pair = await ProcessPair.create(t, '', settings)
    pair.module = pair.write('service.mjs', source)
    pair.start('a', programOf(writer))
    pair.start('b', programOf(peer))
    for (const id of ids) await pair.untilReady(id)
    if ((await pair.untilPaired()).primary === 'b') {
      await pair.untilStatus('b', ({ readiness }) => readiness.isReady)
      await pair.client('b').switchover({ to: 'a' }, 30_000)
    }
    await pair.untilStatus('a', ({ mode }) => mode === 'paired')
    if (isAlone) await pair.stop('b')
    const open = () => connect({ endpoints: ids.map((id) => pair.listen[id]) })
    const before = await open()
    for (const name of await before.query('names')) await failureOf(before.call('use', name))
    const seen = await before.query('seen')
    await before.close()
    for (const [name, value] of Object.entries(expected)) t.equal(seen[name], value, name)

    for (const id of ids) pair.running[id].child.kill('SIGSTOP')
    await pair.kill()
    await pair.startBoth()
    const after = await open()
    t.strictSame(await after.query('seen'), seen)
    t.equal(await after.call('use', 'bytes'), 4, 'new calls follow the newest rules')
    await after.close()
    t.notMatch(pair.faultCodes.join(), /DIFFER|DIVERGED/)
  })
}
