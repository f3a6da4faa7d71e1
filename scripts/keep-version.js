/**
 * Adds the present version to test/kept. test/process/former-version pairs later ones with it.
 *
 * Run once for each release, after `npm run release`. It is what a user installs, without
 * what only people and compilers read or the commands need, and with the binary of one platform.
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('..', import.meta.url))
const kept = join(root, 'test', 'kept')
const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const stage = mkdtempSync(join(tmpdir(), 'hotpair-kept-'))
const folder = join(stage, 'hotpair')

function run(command, ...args) {
  const { status, stdout, stderr } = spawnSync(command, args, { cwd: root, encoding: 'utf8' })
  if (status === 0) return stdout
  console.error(`keep-version: ${command} ended with ${status}: ${stdout}${stderr}`)
  process.exit(1)
}

for (const path of ['package.json', 'LICENSE', 'prebuilds/linux-x64/hotpair.glibc.node']) {
  cpSync(join(root, path), join(folder, path), { recursive: true })
}
const bare = ['--removeComments', '--declarationMap', 'false', '--sourceMap', 'false']
run('npx', 'tsc', '-p', '.', '--outDir', `${folder}/dist`, ...bare)
for (const room of ['cli', 'operator', 'replay']) {
  rmSync(join(folder, 'dist', room), { recursive: true })
}
writeFileSync(join(folder, 'COMMIT'), run('git', 'rev-parse', 'HEAD'))
const archive = join(kept, `hotpair-${version}.tgz`)
// Equal contents make equal archives, whoever packs them and when.
const plain = ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '--mtime=2000-01-01']
run('tar', '-czf', archive, ...plain, '--mode=go=rX', '--exclude=*.d.ts', '-C', stage, 'hotpair')
rmSync(stage, { recursive: true })
console.log(`keep-version: ${archive}`)
