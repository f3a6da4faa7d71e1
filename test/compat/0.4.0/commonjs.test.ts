// suite: full
/** The types of release 0.4.0 are also found by a compiler that ignores the package's `exports`. */

import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { startProcess } from '../../support/processes.js'
import { enterScratchFolder, writeJson } from '../support.js'
import { newProject, release, root } from './support.js'

enterScratchFolder()

t.test('types.ts compiles with "module": "commonjs"', async (t) => {
  const folder = newProject()
  copyFileSync(`${release}types.ts`, join(folder, 'types.ts'))
  const compilerOptions = {
    ...{ noEmit: true, module: 'commonjs', target: 'es2023', lib: ['es2023', 'esnext.disposable'] },
    ...{ strict: true, exactOptionalPropertyTypes: true, noUncheckedIndexedAccess: true },
    ...{ types: ['node'], typeRoots: [join(root, 'node_modules/@types')] },
  }
  const project = writeJson(join(folder, 'tsconfig.json'), { compilerOptions, files: ['types.ts'] })
  const tsc = [process.execPath, join(root, 'node_modules/.bin/tsc'), '-p', project]
  t.hasStrict(await startProcess(t, tsc).ended, { code: 0, out: '' })
})
