// suite: integration, alone
/** A deployed service whose standby has a blocked event loop, so that only its link's thread works. */

import { existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'hotpair/client'
import t from 'tap'
import { ids, ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

const source = (marker) => `import { existsSync, writeFileSync } from 'node:fs'
process.on('SIGUSR2', () => {
  writeFileSync('${marker}', '')
  while (existsSync('${marker}')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5)
})
export default {
  strict: true,
  init: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
  queries: { count: (state) => state.count },
}`

t.test('calls continue, and outlast the primary, a stop and a change of the link', async (t) => {
  const patient = { hangAfterMs: 60_000, ackTimeoutMs: 60_000 }
  const pair = await ProcessPair.create(t, '', {
    ...patient,
    service: {},
    storage: {},
    operator: {},
  })
  const marker = join(pair.folder, 'blocked')
  pair.module = pair.write('service.mjs', source(marker))
  await pair.startWitness()
  await pair.startBoth()
  let count = 0
  const addThrough = async (id) => {
    const client = await connect({ endpoints: [pair.listen[id]], timeoutMs: 30_000 })
    for (const end = count + 50; count < end; count += 1) await client.call('add')
    t.equal(await client.query('count'), count)
    await client.close()
  }

  const { primary, standby } = await pair.untilPaired()
  for (const id of ids) t.equal((await pair.client(id).memberStatus()).dataLink, 'native')
  pair.running[standby].child.kill('SIGUSR2')
  await eventually(() => existsSync(marker), 'the standby is blocked')
  await addThrough(primary)
  t.match(await pair.client(primary).memberStatus(), { mode: 'paired' })
  await pair.kill(primary)
  rmSync(marker)
  await addThrough(standby)

  pair.settings.nativeLink = false
  pair.start(primary)
  await pair.untilReady(primary)
  for (const id of ids) t.equal((await pair.client(id).memberStatus()).dataLink, 'stream')
  await pair.stop(standby)
  await addThrough(primary)
})
