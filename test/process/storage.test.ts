// suite: integration, alone
/** `storage` under `hotpair run`: cold starts, compaction by replay, suspect frames and backups. */

import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { ids } from '../support/process-pair.js'
import { hotpair, startAtTerminal } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'
import { coldStarts, compactSoon, createStored, highest, untilAccepted } from './stored-app.js'

// `cold-starts.test.ts` has 30 rounds of each mode.
t.test('a kill and a stop of both', (t) => coldStarts(t, 'interval', 2))

t.test('a backup of a running pair restores into empty folders', async (t) => {
  const pair = await createStored(t, 'interval', compactSoon)
  const path = join(pair.folder, 'backup')
  const command = (name, id, file = path) => [name, file, '--config', pair.configOf(id)]
  for (const id of ids) pair.start(id)
  await untilAccepted(pair)
  await eventually(() => highest(pair, 'compactions') > 0, 'a replay has built a snapshot')
  t.notOk(pair.faultCodes.includes('ERR_HOTPAIR_STORAGE'))

  const accepted = highest(pair, 'durable')
  const { id } = pair.lines('began')[0]
  const backup = await hotpair(t, [...command('backup', id), '--json'])
  t.hasStrict(backup, { code: 0, err: '' })
  const { frames } = JSON.parse(backup.out)
  t.ok(frames >= accepted)
  t.match(await hotpair(t, command('backup', id)), { code: 1, err: /already exists/ })
  t.match(await hotpair(t, command('restore', id)), { code: 1, err: /STORAGE_IN_USE/ })
  await pair.kill(ids)
  t.match(await hotpair(t, command('restore', id)), { code: 1, err: /already holds a state/ })

  // A compaction process may outlive its member, and still create a file in the old folder.
  pair.settings.storage = { sync: 'interval', folder: 'empty' }
  const damaged = readFileSync(path)
  damaged[damaged.length >> 1] ^= 1
  writeFileSync(`${path}-damaged`, damaged)
  const refused = await hotpair(t, command('restore', 'b', `${path}-damaged`))
  t.match(refused, { code: 1, err: /damaged at offset \d+.*STORAGE_DAMAGED/ })
  t.same(readdirSync(join(pair.diskOf('b'), 'empty')), [])
  const restored = await soon(startAtTerminal(t, command('restore', 'b')).ended, 'it has ended')
  t.match(restored, { code: 0, out: /\d+ % of .*restored a state of/s })

  const from = pair.lines('began').length
  for (const each of ids) pair.start(each)
  await untilAccepted(pair)
  const { hash } = pair.lines('output').find(({ count }) => count === frames)
  t.hasStrict(pair.lines('began')[from], { id: 'b', count: frames, hash })
  t.not(pair.lines('began')[from].history, pair.lines('began')[0].history)
})

t.test('a frame that crashes every run causes no restart loop', async (t) => {
  const pair = await createStored(t, 'always')
  pair.settings.onSuspect = 'halt'
  for (const id of ids) pair.start(id, { env: { POISON: 'block' } })
  // The blocked primary may never write the frame, but the standby logs it without running it.
  const findLogged = () => pair.lines('logged').find(({ frameNo }) => frameNo >= 30)
  await eventually(findLogged, 'the standby has the frame on its disk')
  await pair.kill(ids)
  const { id } = findLogged()
  const env = { POISON: 'kill' }
  for (const _ of [1, 2]) {
    t.equal((await soon(pair.start(id, { env }).ended, 'the frame has killed it')).code, null)
  }
  const halted = pair.start(id, { env })
  await eventually(() => halted.out.includes('ERR_HOTPAIR_SUSPECT'), 'it stops before the frame')
  t.match(halted.out, 'twice in frame 30')
  await pair.kill(id, 'SIGTERM')

  const accepted = highest(pair, 'accepted')
  for (const each of ids) pair.start(each)
  await untilAccepted(pair)
  t.ok(pair.lines('began').at(-1).count >= accepted, 'the fixed application recovers everything')
})

t.test('compaction does not replay through code that a deployment has replaced', async (t) => {
  const pair = await createStored(t, 'always', compactSoon)
  const source = `export * from ${JSON.stringify(pair.module)}\n`
  const inner = pair.write('inner.mjs', source)
  pair.module = pair.write('main.mjs', "export * from './inner.mjs'\n")
  for (const id of ids) pair.start(id)
  await untilAccepted(pair, 1)
  writeFileSync(inner, `${source}// Version 2.\n`)
  const refusal = `${inner} has changed since this member started`
  await eventually(() => pair.running.a.out.includes(refusal), 'the replay is refused')
  const before = highest(pair, 'compactions')
  await eventually(() => highest(pair, 'compactions') > before, 'the member compacts by itself')
  t.match(pair.lines('fault')[0], { error: { code: 'ERR_HOTPAIR_STORAGE' } })
})

for (const order of ['one after the other', 'at once']) {
  t.test(`a stop ${order} that loses input exits with 1`, async (t) => {
    const pair = await createStored(t, 'interval')
    for (const id of ids) pair.start(id)
    await untilAccepted(pair)
    await rm(pair.folder, { recursive: true, maxRetries: 5 })
    const { id: primary } = pair.lines('began')[0]
    if (order !== 'at once') await pair.kill(primary === 'a' ? 'b' : 'a', 'SIGTERM')
    const codes = await pair.kill(ids, 'SIGTERM')
    if (order === 'at once') t.ok(codes.includes(1))
    else t.same(codes, primary === 'a' ? [1, 0] : [0, 1])
  })
}

t.test('a member whose disk is stalled still ends at SIGTERM', async (t) => {
  const pair = await createStored(t, 'interval')
  for (const id of ids) pair.start(id)
  await untilAccepted(pair)
  // Opening a pipe for writing waits for a reader, as a call to a stalled disk waits.
  const folder = join(pair.diskOf('a'), 'storage')
  const last = Math.max(...readdirSync(folder).map((name) => Number.parseInt(name, 10) || 0))
  const pipes = Array.from(
    { length: 50 },
    (_, at) => `${String(last + 1 + at).padStart(10, '0')}.log.tmp`,
  )
  spawnSync('mkfifo', pipes, { cwd: folder })
  await pair.kill('a', 'SIGTERM')
  const { exitCode, signalCode } = pair.running.a.child
  t.same([exitCode, signalCode], [0, null], 'its peer has taken over')
})
