/**
 * Each release in test/kept pairs with this build in either role, through a switchover and a kill,
 * so a pair can be upgraded without a stop.
 */

import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { Outside, program } from './outside.js'

t.setTimeout(300_000)

const root = fileURLToPath(new URL('../../..', import.meta.url))
const kept = join(root, 'test', 'kept')
const releases = { '0.1.0': '38a80e2' }

const report = process.report.getReport()
const isGlibc = 'header' in report && 'glibcVersionRuntime' in Object(report.header)
const isKeptFor = process.platform === 'linux' && process.arch === 'x64' && isGlibc
const skip = isKeptFor ? false : 'the former version is kept for linux-x64 with glibc alone'

/** The program of a member, where it finds the former version. */
function installFormer(t, version, commit): string {
  const archive = `hotpair-${version}.tgz`
  const folder = mkdtempSync(join(tmpdir(), 'hotpair-former-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const modules = join(folder, 'node_modules')
  mkdirSync(modules)
  const { status, stderr } = spawnSync('tar', ['-xzf', join(kept, archive), '-C', modules])
  if (status !== 0) throw new Error(`${archive} cannot be opened: ${stderr}`)
  t.equal(readFileSync(join(modules, 'hotpair/COMMIT'), 'utf8').slice(0, 7), commit)
  symlinkSync(join(root, 'node_modules', 'node-gyp-build'), join(modules, 'node-gyp-build'))
  cpSync(dirname(program), join(folder, 'programs'), { recursive: true })
  return join(folder, 'programs', 'member.js')
}

t.jobs = 2
for (const [version, commit] of Object.entries(releases)) {
  for (const secret of [undefined, 'sixteen letters, at least']) {
    t.test(`${version} pairs over ${secret ? 'TLS' : 'TCP'}`, { skip, buffered: true }, (t) =>
      assertPairs(t, installFormer(t, version, commit), secret),
    )
  }
}

async function assertPairs(t, former, secret) {
  // Who stands still for a second on a busy machine must not lose its role.
  const times = { windowMs: 2_500, startWindowMs: 2_500 }
  for (const runs of [{ a: former }, { b: former }]) {
    const { a: ofA, b: ofB }: { a?: string; b?: string } = runs
    const outside = await Outside.open(t, { ...times, secret })
    const first = outside.start('a', ofA)
    await outside.until(() => first.role === 'primary', 'a rules')
    outside.feed(200)
    const second = outside.start('b', ofB)
    await outside.untilPaired(first, second)
    await outside.feedThrough(200)

    first.send({ type: 'switchover' })
    await outside.untilPaired(second, first)
    await outside.feedThrough(200)

    second.child.kill('SIGKILL')
    await outside.feedThrough(200)
    const next = outside.start('b', ofB)
    await outside.untilPaired(first, next)
    await outside.feedThrough(200)
    t.same(outside.handedOn, outside.expected, 'the stream is that of one process')
    t.same(outside.offences, [])
    await outside.end()
  }
}
