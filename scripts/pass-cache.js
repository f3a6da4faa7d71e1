/**
 * Remembers that a check has passed, under a hash of all its inputs. The entries are in the folder
 * $HOTPAIR_CI_CACHE, which `.ci/run` sets. Without that, every check runs.
 */
import { spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { cpus, release } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { digest } from './build-cache.js'
import { root } from './command.js'

const maxAgeMs = 14 * 86_400_000

/**
 * @param {readonly string[]} inputs Files and folders, relative to the repository root.
 * @param {readonly string[]} facts Whatever else decides the result.
 * @returns {string}
 */
export function keyOf(inputs, facts) {
  return createHash('sha256')
    .update(JSON.stringify([digest(inputs), ...facts]))
    .digest('hex')
}

/**
 * The key of a check of the C++ sources, which also covers the tools, their libraries and the machine.
 *
 * @param {string} name
 * @param {readonly string[]} [moreInputs]
 * @returns {string}
 */
export function nativeKeyOf(name, moreInputs = []) {
  const { CXX = 'c++', CXXFLAGS, LDFLAGS } = process.env
  const packages = "libc6 linux-libc-dev binutils 'libstdc++*' 'lib*san*' 'libclang*'"
  const tools = `${CXX} --version; cmake --version; clang-tidy-19 --version; dpkg-query -W ${packages}`
  const { stdout } = spawnSync('sh', ['-c', tools], { encoding: 'utf8' })
  const machine = [process.version, release(), cpus()[0]?.model, CXXFLAGS, LDFLAGS].join()
  return keyOf(['native', 'scripts', 'package-lock.json', ...moreInputs], [name, stdout, machine])
}

/**
 * A built script, and every script that it names directly or through others. A name that is computed or
 * goes through the package's exports stands for all that is built.
 *
 * @param {string} path
 * @returns {string[]}
 */
export function scriptsUsedBy(path) {
  const found = new Set([path])
  for (const each of found) {
    const text = fs.readFileSync(resolve(root, each), 'utf8')
    if (/\$\{\w+\}\.js\b|(from |import\(|resolve\()['"]hotpair[/'"]/.test(text))
      return ['dist', 'build-dev']
    for (const [name] of text.matchAll(/(?<=['"`])[#\w./-]+\.js(?=['"`])/g)) {
      const next = name.startsWith('#lib/')
        ? name.replace('#lib', 'dist/modules')
        : join(dirname(each), name)
      if (fs.existsSync(resolve(root, next))) found.add(next)
    }
  }
  return [...found].sort()
}

/**
 * @param {string} key
 * @returns {Buffer | undefined}
 */
export function findPass(key) {
  const folder = process.env['HOTPAIR_CI_CACHE']
  const path = folder && join(folder, `${key}.pass`)
  return path && fs.existsSync(path) ? fs.readFileSync(path) : undefined
}

/**
 * Also removes old entries. A cache that cannot be written only costs time.
 *
 * @param {string} key Computed before the check began.
 * @param {string | Uint8Array} content
 * @returns {void}
 */
export function recordPass(key, content) {
  const folder = process.env['HOTPAIR_CI_CACHE']
  if (!folder) return
  try {
    const draft = join(folder, `${key}-${process.pid}.pass`)
    fs.mkdirSync(folder, { recursive: true })
    fs.writeFileSync(draft, content, { flush: true })
    fs.renameSync(draft, join(folder, `${key}.pass`))
    for (const name of fs
      .readdirSync(folder)
      .filter((each) => /^[\da-f]{64}.*\.pass$/.test(each))) {
      if (fs.statSync(join(folder, name)).mtimeMs < Date.now() - maxAgeMs)
        fs.rmSync(join(folder, name))
    }
  } catch (error) {
    console.error(`the pass is not cached: ${error}`)
  }
}
