/** `hotpair dev` finds the files to watch by their imports, also on Windows. */

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import path from 'node:path'
import { mock } from 'node:test'
import t from 'tap'
import { resolveImport } from '#lib/files/module-resolution.js'

t.test('an import resolves to a path with a drive letter', async (t) => {
  const file = 'C:\\my app\\lib\\prices.ts'
  for (const name of ['dirname', 'isAbsolute', 'resolve'] as const)
    mock.method(path, name, path.win32[name])
  mock.method(fs, 'statSync', (each) => ({ isFile: () => each === file, size: 1 }))
  mock.method(fs.realpathSync, 'native', (each) => each)
  syncBuiltinESMExports()
  const found = resolveImport('./lib/prices.js', { from: 'C:\\my app\\shop.ts', kind: 'import' })
  mock.reset()
  syncBuiltinESMExports()
  t.equal(found, file)
})
