/**
 * Adds a release to test/kept, where the tests in test/process/former* pair it with later versions,
 * and those in test/compat/types compare its declarations.
 *
 *   node scripts/keep-version.js [COMMIT]
 *
 * Run once for each release, after a build. The archives hold what a user installs from COMMIT
 * (default HEAD): two the JavaScript, without comments, types and the status page, one the addon for
 * linux-x64, and one the declaration files. In fewer archives, one would exceed the size limit of a
 * file. What is already kept is not written again.
 */
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { main, root, run } from './command.js'

const kept = join(root, 'test/kept')
const addon = 'prebuilds/linux-x64/hotpair.glibc.node'
const service = ['service', 'tables', 'client', 'web'].map((name) => `hotpair/dist/${name}`)
const bare = ['--removeComments', '--declarationMap', 'false', '--sourceMap', 'false']
/** Equal contents make equal archives, whoever packs them and when. */
const plain = ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '--mtime=2000-01-01']
/** The archives stay in the repository's history, so size matters more than time. */
const compressor = 'xz --x86 --lzma2=preset=9e'

/**
 * @param {string} commit
 * @param {string} stage An empty folder.
 * @returns {string[]} The paths of the new archives.
 */
function keep(commit, stage) {
  const [source, folder] = [join(stage, 'source'), join(stage, 'hotpair')]
  mkdirSync(source)
  run('git', ['archive', '-o', `${source}.tar`, commit])
  run('tar', ['-xf', `${source}.tar`, '-C', source])
  symlinkSync(join(root, 'node_modules'), join(source, 'node_modules'))
  run('tsc', ['-p', source, '--outDir', join(folder, 'dist'), ...bare])
  for (const name of ['package.json', 'LICENSE']) cpSync(join(source, name), join(folder, name))
  writeFileSync(join(folder, 'COMMIT'), run('git', ['rev-parse', `${commit}^{commit}`]))

  const { version, exports } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'))
  /** @type {(name: string) => boolean} */
  const isKept = (name) => readdirSync(kept).some((file) => file.startsWith(`${name}.t`))
  /** @type {Record<string, string[]>} */
  const archives = {}
  if (!isKept(`hotpair-${version}`)) {
    if (run('git', ['diff', '--name-only', commit, '--', 'native', 'binding.gyp']) !== '') {
      throw new Error(`the addon's sources differ from those of ${commit}; check it out and build`)
    }
    cpSync(join(root, addon), join(folder, addon))
    const others = ['*.d.ts', 'prebuilds', ...service].map((name) => `--exclude=${name}`)
    archives[`hotpair-${version}`] = [...others, 'hotpair']
    archives[`hotpair-${version}-service`] = ['--exclude=*.d.ts', ...service]
    archives[`hotpair-${version}-linux-x64`] = ['hotpair/prebuilds']
  }
  if (!isKept(`types-${version}`)) {
    const files = declarationsOf(folder, exports).map((path) => relative(stage, path))
    archives[`types-${version}`] = ['hotpair/COMMIT', 'hotpair/package.json', ...files]
  }
  return Object.entries(archives).map(([name, contents]) => {
    const archive = join(kept, `${name}.tar.xz`)
    const options = ['-I', compressor, ...plain, '--mode=go=rX', '-C', stage]
    run('tar', ['-cf', archive, ...options, ...contents])
    return archive
  })
}

/**
 * The declaration files that the entry points need.
 *
 * @param {string} folder
 * @param {Record<string, { types?: string }>} exports
 * @returns {string[]}
 */
function declarationsOf(folder, exports) {
  const entries = Object.values(exports).flatMap(({ types }) => (types ? join(folder, types) : []))
  return run('tsc', ['--ignoreConfig', '--listFilesOnly', '--module', 'nodenext', ...entries])
    .split('\n')
    .filter((path) => path.startsWith(folder))
    .sort()
}

await main(() => {
  const stage = mkdtempSync(join(tmpdir(), 'hotpair-kept-'))
  try {
    console.log(keep(process.argv[2] ?? 'HEAD', stage).join('\n'))
  } finally {
    rmSync(stage, { recursive: true })
  }
})
