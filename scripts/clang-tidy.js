/**
 * Runs clang-tidy on every C++ file that was added after 0.1.0.
 * The older files are listed in clang-tidy-exempt.txt, so this also works in a shallow clone.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { main, root, run } from './command.js'

const exempt = readFileSync(join(root, 'scripts/clang-tidy-exempt.txt'), 'utf8').split('\n')
const files = ['native', 'benchmarks', 'examples', 'test']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((name) => `${folder}/${name}`),
  )
  .filter((path) => /\.[ch]pp$/.test(path) && !exempt.includes(path))

const flags = [
  '-std=c++20',
  '-fno-exceptions',
  '-fno-rtti',
  '-DNAPI_VERSION=8',
  '-DNAPI_DISABLE_CPP_EXCEPTIONS',
  '-Inative',
  '-isystemnode_modules/node-addon-api',
  `-isystem${resolve(process.execPath, '../../include/node')}`,
]

await main(() => {
  if (files.length > 0) run('clang-tidy-19', ['--quiet', ...files, '--', ...flags])
  console.log(`clang-tidy: no findings in ${files.length} file(s).`)
})
