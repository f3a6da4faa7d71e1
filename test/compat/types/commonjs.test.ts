// suite: full
/** The types of releases 0.4.0 and 0.5.0 are also found by a compiler that ignores the package's `exports`. */

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startProcess } from '../../support/processes.js'
import { newProject, root } from '../0.4.0/support.js'
import { enterScratchFolder, keptFolder, writeJson } from '../support.js'

enterScratchFolder()

t.test('types.ts compiles with "module": "commonjs"', async (t) => {
  const folder = newProject()
  const files = ['0.4.0', '0.5.0'].map((version) => {
    copyFileSync(`${keptFolder(version)}types.ts`, join(folder, `${version}.ts`))
    return `${version}.ts`
  })
  const compilerOptions = {
    ...{ noEmit: true, module: 'commonjs', target: 'es2023', lib: ['es2023', 'esnext.disposable'] },
    ...{ strict: true, exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true },
    ...{ types: ['node'], typeRoots: [join(root, 'node_modules/@types')] },
  }
  const project = writeJson(join(folder, 'tsconfig.json'), { compilerOptions, files })
  const tsc = [process.execPath, join(root, 'node_modules/.bin/tsc'), '-p', project]
  t.hasStrict(await startProcess(t, tsc).ended, { code: 0, out: '' })
})
