/**
 * Runs clang-tidy on every C++ file that was added after 0.1.0.
 * The older files are listed in clang-tidy-exempt.txt, so this also works in a shallow clone.
 *
 * The analyzer follows fewer paths through each function than by default, except with --deep.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { main, root } from './command.js'
import { findPass, nativeKeyOf, recordPass } from './pass-cache.js'

const exempt = readFileSync(join(root, 'scripts/clang-tidy-exempt.txt'), 'utf8').split('\n')
const sources = ['native', 'benchmarks', 'examples', 'test']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((name) => `${folder}/${name}`),
  )
  .filter((path) => /\.[ch]pp$/.test(path))
const files = sources.filter((path) => !exempt.includes(path))

const flags = [
  '-std=c++20',
  '-fno-exceptions',
  '-fno-rtti',
  '-DNAPI_VERSION=8',
  '-DNAPI_DISABLE_CPP_EXCEPTIONS',
  '-Inative',
  '-isystemnode_modules/node-addon-api',
  `-isystem${resolve(process.execPath, '../../include/node')}`,
  ...(process.argv.includes('--deep')
    ? []
    : ['-Xclang', '-analyzer-config', '-Xclang', 'max-nodes=25000']),
]
/** The analyzer walks a large heap, which is faster in transparent huge pages. */
const env = { GLIBC_TUNABLES: 'glibc.malloc.hugetlb=1', ...process.env }

/**
 * The analyzer sees only a main file, so it runs for each. The other checks spend most of their time
 * in system headers, so they run once for all of the library.
 *
 * @returns {string[][]}
 */
function runs() {
  const library = files.filter((file) => /^native\/(?!test|fuzz)/.test(file))
  const unit = '.cache/clang-tidy.cpp'
  mkdirSync(join(root, '.cache'), { recursive: true })
  const includes = library.map((file) => `#include "${file.slice('native/'.length)}" // NOLINT\n`)
  writeFileSync(join(root, unit), includes.join(''))
  return [
    ...files.filter((file) => !library.includes(file)).map((file) => [file]),
    [unit, '--checks=-clang-analyzer-*', `--header-filter=(${library.join('|')})$`],
    ...library.map((file) => [file, '--checks=-*,clang-analyzer-*']),
  ]
}

await main(async () => {
  const key = nativeKeyOf(`clang-tidy ${flags}`, ['.clang-tidy', ...sources])
  if (findPass(key)) return console.log('clang-tidy: these inputs have passed before.')
  const remaining = runs().values()
  /** @type {string[]} */
  const findings = []
  const work = async () => {
    for (const args of remaining) {
      const options = { cwd: root, env, maxBuffer: 2 ** 28 }
      await promisify(execFile)(
        'clang-tidy-19',
        ['--quiet', ...args, '--', ...flags],
        options,
      ).catch(({ stdout = '', message }) => findings.push(`${stdout}${message}`))
    }
  }
  await Promise.all(Array.from({ length: availableParallelism() }, work))
  if (findings.length > 0) throw new Error(findings.join('\n'))
  recordPass(key, '')
  console.log(`clang-tidy: no findings in ${files.length} file(s).`)
})
