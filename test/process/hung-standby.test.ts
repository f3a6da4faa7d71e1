// suite: integration, alone
/** A standby that is paused, or whose event loop hangs while its link's thread acknowledges. */

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'hotpair/client'
import t from 'tap'
import { ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'
import { installFormer, skip } from './former.js'

const blocker = (marker) => `import { existsSync, writeFileSync } from 'node:fs'
process.on('SIGUSR2', () => {
  writeFileSync('${marker}', '')
  while (existsSync('${marker}')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
})
`
const app = `export const app = { init: () => ({}), process() {}, deliver() {} }
export const feed = (member) => member.until('primary').then(() => member.receive(Buffer.of(1)), () => {})`
const service = `export default { init: () => ({ count: 0 }), commands: { add: (state) => ++state.count } }`

async function pairOf(t, source, settings, program?: string) {
  const times = { hangAfterMs: 600_000, ackTimeoutMs: 2_000, closeTimeoutMs: 500 }
  const pair = await ProcessPair.create(t, '', { ...times, operator: {}, ...settings })
  const marker = join(pair.folder, 'blocked')
  pair.module = pair.write('module.mjs', blocker(marker) + source)
  pair.start('a')
  pair.start('b', { program })
  const { primary } = await pair.untilPaired()
  const untilReady = (isReady) => pair.untilStatus('a', (s) => s.readiness.isReady === isReady)
  await untilReady(true)
  if (primary === 'b') await pair.client('b').switchover({ to: 'a' }, 30_000)
  await pair.untilStatus('a', ({ mode }) => mode === 'paired')
  const block = async () => {
    pair.running['b'].child.kill('SIGUSR2')
    await eventually(() => existsSync(marker), 'the standby is blocked')
  }
  return { pair, block, untilReady, unblock: () => rmSync(marker) }
}

for (const release of [undefined, '0.4.0'] as const) {
  const title = `the status shows it, and a close reports the last copy: ${release ?? 'current'}`
  t.test(title, { skip: release && skip }, async (t) => {
    const program = release && join(installFormer(release), 'cli/main.js')
    const { pair, block, unblock, untilReady } = await pairOf(t, app, {}, program)
    await pair.untilStatus('a', ({ counts }) => counts.whole > 0)
    await block()
    t.match(await untilReady(false), { mode: 'paired' })
    unblock()
    await untilReady(true)
    await block()
    await pair.kill('a', 'SIGTERM')
    t.same(pair.faultCodes, ['ERR_HOTPAIR_LAST_COPY'])
    unblock()
    await eventually(() => pair.roleOf('b') === 'primary', 'the standby takes over after all')
  })
}

t.test('an idle service does not rely on an earlier verification', async (t) => {
  const { pair, block, untilReady } = await pairOf(t, service, { service: {} })
  const client = await connect({ endpoints: [pair.listen.a] })
  await client.call('add')
  await client.close()
  await pair.stop('b')
  pair.start('b')
  await pair.untilReady('b')
  await untilReady(true)
  await block()
  t.match(await untilReady(false), { mode: 'paired' })
  await pair.kill('a', 'SIGTERM')
  t.same(pair.faultCodes, ['ERR_HOTPAIR_LAST_COPY'])
})

for (const isDropped of [true, false]) {
  t.test(`with storage, a close does not wait for it; dropped before: ${isDropped}`, async (t) => {
    const times = {
      windowMs: 2_000,
      hangAfterMs: 2_000,
      ackTimeoutMs: 1_000,
      closeTimeoutMs: 3_600_000,
    }
    const { pair, block } = await pairOf(t, service, { service: {}, storage: {}, ...times })
    const client = await connect({ endpoints: [pair.listen.a] })
    t.teardown(() => void client.close())
    await client.call('add')
    await block()
    if (isDropped) await pair.untilStatus('a', ({ mode }) => mode === 'solo')
    await pair.stop('a')
    await pair.kill('b')
    await pair.startBoth()
    t.equal(await client.call('add'), 2)
  })
}

t.test('a closing primary waits for a standby that is paused beyond the window', async (t) => {
  const times = { windowMs: 1_000, closeTimeoutMs: 60_000 }
  const { pair, block, unblock } = await pairOf(t, service, { service: {}, ...times })
  const client = await connect({ endpoints: [pair.listen.a, pair.listen.b] })
  t.teardown(() => void client.close())
  await client.call('add')
  // A signal takes effect later than it is sent, so the block keeps the standby from answering.
  await block()
  pair.running['b'].child.kill('SIGSTOP')
  const stopped = pair.stop('a')
  await pair.untilStatus('a', ({ mode }) => mode === 'solo')
  unblock()
  pair.running['b'].child.kill('SIGCONT')
  await stopped
  t.same([await client.call('add'), pair.faultCodes], [2, []])
})
