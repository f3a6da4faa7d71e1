/**
 * The error codes of the addon and of the library are one list: what native/base/error_code.def
 * lists is what the addon exports, in order, and each of it has its meaning in lib/api/errors.ts.
 * docs/ERRORS.md is generated from those meanings.
 */

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { errorCodes } from '#lib/api/errors.js'
import { loadBinding } from '#lib/native/load.js'
import { undocumented } from './documents.js'

const listed = [
  ...readFileSync(new URL('../../../native/base/error_code.def', import.meta.url), 'utf8').matchAll(
    /^HOTPAIR_ERROR\(k\w+, "(\w+)"\)$/gm,
  ),
].map(([, name = '']) => name)

t.test('the list is read', async (t) => {
  t.ok(listed.includes('ERR_HOTPAIR_NO_MEMORY'))
})

t.test('the addon exports the list', async (t) => {
  t.strictSame(loadBinding().facts.errorCodes, listed)
})

t.test('each code has its meaning in the library', async (t) => {
  for (const name of listed) t.ok(Object.hasOwn(errorCodes, name), name)
  t.equal(new Set(listed).size, listed.length, 'no code stands twice')
})

t.test('every code is documented', async (t) => {
  t.same(undocumented([...Object.keys(errorCodes), 'ERR_HOTPAIR_NONE']), ['ERR_HOTPAIR_NONE'])
})

t.test('docs/ERRORS.md is the output of its generator', async (t) => {
  const root = new URL('../../../', import.meta.url)
  const generator = fileURLToPath(new URL('scripts/error-reference.js', root))
  t.equal(
    readFileSync(new URL('docs/ERRORS.md', root), 'utf8'),
    execFileSync(process.execPath, [generator, '--print'], { encoding: 'utf8' }),
    'if this fails, run `node scripts/error-reference.js`',
  )
})
