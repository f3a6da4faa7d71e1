/** A user's Jest test file. It is valid as JavaScript, and as TypeScript without `noImplicitAny`. */

export const imports = `import assert from 'node:assert'
import { expect, jest, test } from '@jest/globals'
import { PairError } from 'hotpair'
import { CallError, defineService, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
`

export const requires = imports
  .replace(/import (.*) from (.*)/g, 'const $1 = require($2)')
  .replace(/.*@jest.*\n/, '')

export const cases = `
const row = () => ({ at: new Date(5), tags: new Set(['x']), by: new Map([[1, [{}]]]) })
const commands = {
  put({ rows }, { key, value }) {
    rows.set(key, value)
    rows.set(key + ' copy', structuredClone(value))
    return rows.size
  },
  change: ({ rows }, key) => void rows.set(key, { ...rows.get(key), isChanged: true }),
  stamp({ rows }, _args, ctx) {
    console.log(new Error('logging is allowed').stack?.length)
    rows.set('stamp', [new Date(), Math.random(), crypto.randomUUID()])
    return [Date.now() === ctx.now, new Date().getTime() === Math.trunc(ctx.now)]
  },
  refuse: () => assert.fail('sold out'),
  measure: () => void performance.now(),
}
const queries = {
  get: ({ rows }, key) => rows.get(key),
  isMap: ({ rows }, key) => rows.get(key).by instanceof Map,
}
const init = () => ({ rows: new Map(), seed: structuredClone(row()), sums: new Float64Array(2) })
class Till {
  sums = new Map([[1, [2]]])
}
const kinds = {
  classes: { init: () => ({ ...init(), till: new Till() }), strict: true, classes: { Till } },
  plain: { init, replicateGlobals: true },
  converted: { init, strict: true, snapshot: (state) => state, restore: (data) => data },
  strict: { init, strict: true },
  tables: { tables: { rows: table() } },
}

for (const timers of ['fake', 'real', 'late fake', 'real again']) {
  for (const kind of Object.keys(kinds)) {
    test(kind + ' service with ' + timers + ' timers', async () => {
      jest.useRealTimers()
      if (timers === 'fake') jest.useFakeTimers()
      const pair = Object(await simulateService(Object(defineService({ ...kinds[kind], commands, queries }))))
      if (timers === 'late fake') jest.useFakeTimers()
      for (const key of ['first', 'second', 'third']) {
        const put = () => pair.call('put', { key, value: row() }, { idempotencyKey: key })
        const size = await put()
        await pair.call('change', key + ' copy')
        if (timers !== 'late fake') expect(await pair.call('stamp')).toEqual([true, true])
        const { primary } = pair
        pair.kill(primary)
        expect(await put()).toBe(size)
        pair.start(primary)
        await pair.assertWhole()
      }
      expect(await pair.query('get', 'first')).toStrictEqual(row())
      expect(await pair.query('isMap', 'first')).toBe(true)
      if (kind !== 'tables') expect(pair.state('a').rows.get('first')).toStrictEqual(row())
      expect(pair.faults).toEqual([])

      const error = await pair.call('refuse').catch((thrown) => thrown)
      expect([error instanceof CallError, error instanceof PairError]).toEqual([true, true])
      expect([error.cause.message, error.cause.code]).toEqual(['sold out', 'ERR_ASSERTION'])
      if (kind !== 'strict' || timers === 'late fake') return
      await pair.call('measure')
      expect(pair.faults.at(-1).error.code).toBe('ERR_HOTPAIR_NONDETERMINISM')
    }, 60_000)
  }
}
`
