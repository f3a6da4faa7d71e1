/** The platforms that the addon is built for, and how each binary in prebuilds/ is built. */
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { root, run } from './command.js'

/**
 * @typedef {object} Target
 * @property {string} platform
 * @property {string} arch
 * @property {string} libc
 */

/**
 * This machine, detected the way node-gyp-build does when it picks a binary.
 *
 * @type {Target}
 */
export const host = {
  platform: process.platform,
  arch: process.arch,
  libc: process.env['LIBC'] ?? (existsSync('/etc/alpine-release') ? 'musl' : 'glibc'),
}

/** @type {readonly Target[]} */
export const releaseTargets = [
  { platform: 'linux', arch: 'x64', libc: 'glibc' },
  { platform: 'linux', arch: 'arm64', libc: 'glibc' },
  { platform: 'linux', arch: 'x64', libc: 'musl' },
]

/** @type {(target: Target) => string} */
const nameOf = ({ platform, arch, libc }) => `${platform}-${arch}-${libc}`

/**
 * @param {Target} target
 * @returns {import('./build-cache.js').Step}
 */
export function addonStep(target) {
  const { platform, arch, libc } = target
  const sources = readdirSync(join(root, 'native'))
    .filter((name) => !['test', 'fuzz', 'README.md'].includes(name))
    .map((name) => `native/${name}`)
  const tags = ['--platform', platform, '--arch', arch, '--libc', libc, '--tag-libc']
  const args = ['--napi', '--strip', '--target', process.versions.node, ...tags]
  return {
    name: nameOf(target),
    inputs: [...sources, 'binding.gyp', 'scripts/targets.js', 'node_modules/node-addon-api'],
    output: `prebuilds/${platform}-${arch}/hotpair.${libc}.node`,
    build: () => void run('prebuildify', args, { ...gypDefaults(), ...toolchain(target) }),
  }
}

/**
 * All cores, and the headers installed with Node.js instead of a download.
 *
 * @returns {NodeJS.ProcessEnv}
 */
function gypDefaults() {
  const prefix = resolve(process.execPath, '../..')
  const local = existsSync(join(prefix, 'include/node/node_api.h')) ? prefix : undefined
  const { JOBS = 'max', npm_config_nodedir = local } = process.env
  return { JOBS, npm_config_nodedir }
}

/**
 * The environment that selects the target's compiler. Throws if that compiler is missing.
 *
 * @param {Target} target
 * @returns {NodeJS.ProcessEnv}
 */
export function toolchain(target) {
  if (nameOf(target) === nameOf(host)) return {}
  const cpu = target.arch === 'x64' ? 'x86_64' : 'aarch64'
  const gcc = `${cpu}-linux-gnu-g++`
  const PREBUILD_STRIP_BIN = `${cpu}-linux-gnu-strip`
  const libgcc = run(gcc, ['-print-libgcc-file-name']).trim()
  if (target.libc === 'glibc') return { CXX: gcc, LINK: gcc, PREBUILD_STRIP_BIN }

  run('zig', ['version'])
  // __builtin_cpu_supports needs __cpu_model, which zig's runtime library does not define.
  mkdirSync(join(root, '.cache'), { recursive: true })
  run('ar', ['x', '--output=.cache', libgcc, 'cpuinfo.o'])
  const zig = `zig c++ -target ${cpu}-linux-musl -g0`
  return { CXX: zig, LINK: zig, LDFLAGS: '../.cache/cpuinfo.o', PREBUILD_STRIP_BIN }
}
