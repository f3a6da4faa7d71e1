// suite: quick, alone
/** The Jest preset in a realm like Jest's. test/package/jest.test.ts runs Jest itself. */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { compileFunction, createContext, runInContext } from 'node:vm'
import t from 'tap'

const { moduleNameMapper } = createRequire(import.meta.url)('hotpair/jest-preset')
const realm = createContext({ Uint8Array, ArrayBuffer })
const builtIn = runInContext('Object.getOwnPropertyNames(globalThis)', realm)
for (const name of Object.getOwnPropertyNames(globalThis)) {
  if (!builtIn.includes(name) && !name.endsWith('Storage')) realm[name] = globalThis[name]
}

const modules = new Map()
function requireInRealm(path: string) {
  if (!modules.has(path)) {
    const outer = createRequire(path)
    const require = (name) =>
      name.startsWith('.') ? requireInRealm(outer.resolve(name)) : outer(name)
    const module = { exports: {} }
    const scope = { module, exports: module.exports, require, __dirname: dirname(path) }
    compileFunction(readFileSync(path, 'utf8'), Object.keys(scope), { parsingContext: realm })(
      ...Object.values(scope),
    )
    modules.set(path, module.exports)
  }
  return modules.get(path)
}

t.test('the loader gives every entry point its exports', async (t) => {
  const kindsIn = (module: object) =>
    Object.entries(module)
      .map(([name, value]) => `${name} ${typeof value}`)
      .sort()
  for (const [pattern, path] of Object.entries<string>(moduleNameMapper))
    t.same(kindsIn(requireInRealm(path)), kindsIn(await import(pattern.slice(1, -1))), pattern)
})

/** Its source is evaluated in the realm. */
async function failOver({ simulateService }, kind: object, { equal, deepEqual, rejects, fail }) {
  const real = Date
  // As fake timers do, it covers whatever an earlier simulation has installed.
  globalThis.Date = Object.assign(class extends real {}, { isFake: true, now: () => 0 })
  const commands = {
    put({ rows }, key, ctx) {
      rows.set(key, new Set([new Date(5)]))
      return Date.now() === ctx.now
    },
    refuse: () => fail('sold out'),
  }
  const init = () => ({ rows: new Map() })
  const pair = await simulateService({ ...('tables' in kind ? {} : { init }), ...kind, commands })
  for (const key of ['first', 'second']) {
    equal(await pair.call('put', key), true)
    pair.restart(pair.primary)
    await pair.assertWhole()
  }
  deepEqual([pair.faults, [...pair.state('a').rows.get('first')]], [[], [new Date(5)]])
  await rejects(pair.call('refuse'), ({ cause }) => cause.message === 'sold out')
  globalThis.Date = real
}

for (const kind of [{ replicateGlobals: true }, { strict: true }, { tables: { rows: {} } }]) {
  t.test(`a service with ${Object.keys(kind)} fails over beside a fake Date`, async (t) => {
    const testing = requireInRealm(moduleNameMapper['^hotpair/testing$'])
    await t.resolves(runInContext(`(${failOver})`, realm)(testing, kind, assert))
  })
}
