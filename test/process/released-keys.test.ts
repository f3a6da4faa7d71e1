// suite: integration, alone
/** A delayed copy of a request whose key was released never runs, through restarts and a rollback. */

import { join } from 'node:path'
import { openService } from 'hotpair/service'
import { connect } from 'hotpair/web'
import t from 'tap'
import { optionsOf, portsOfPair } from '../member/support.js'
import { failureOf } from '../service/support.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually, soon } from '../support/timing.js'
import { installFormer, skip } from './former.js'

const service = {
  init: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
  queries: { count: ({ count }) => count },
  limits: { keys: 16, keyRetentionMs: 3_600_000 },
}

t.test('generated keys are released, and their copies stay refused', { skip }, async (t) => {
  const old = await import(join(installFormer('0.3.0'), 'service/index.js'))
  const [folder, ports, servers, faults] = [temporaryFolder(t), await portsOfPair(), {}, []]
  const both = (use) => Promise.all(['a', 'b'].map(use))
  const open = async (id: string, release = { openService }): Promise<void> => {
    await servers[id]?.close()
    const { app, ...options } = optionsOf(id, ports, undefined)
    servers[id] = await release.openService(service, {
      ...{ ...options, http: '127.0.0.1:0', authenticate: () => 'page', digestEvery: 1 },
      storage: { folder: join(folder, id) },
    })
    servers[id].member.on('fault', ({ error }) => faults.push(error.code))
    await soon(servers[id].member.until('paired'), `${id} is paired`)
  }
  t.teardown(() => both((id) => servers[id].close()))
  const requests: RequestInit[] = []
  const send = (path: string, init: RequestInit) =>
    fetch(`http://${servers.a.httpAddress}${path}`, init)
  await both((id) => open(id))
  const web = await connect({
    endpoints: ['http://127.0.0.1'],
    fetch(url, init) {
      if (init.body) requests.push({ ...init, signal: null })
      return send(new URL(url).pathname, init)
    },
  })
  let count = 0
  const assertOnce = async (step: string, calls: number, code: string): Promise<void> => {
    for (const end = count + calls; count < end; count++) await web.call('add')
    const copy = await (await send('/commands/add', requests[0])).json()
    t.same([copy.code, await web.query('count')], [`ERR_HOTPAIR_${code}`, count], step)
  }
  await assertOnce('released', 3, 'EVICTED')
  await open('b', old)
  await assertOnce('beside 0.3.0', 3, 'KEY_REUSED')
  await open('a', old)
  await assertOnce('rolled back', 3, 'KEY_REUSED')
  await open('b')
  await open('a')
  await assertOnce('upgraded, with more calls than limits.keys', 30, 'EVICTED')
  const addWithKey = (caller: string) =>
    failureOf(servers.b.call('add', 0, { caller, idempotencyKey: `${count}` }))
  while ((await addWithKey('greedy')) !== 'KEYS_FULL not-executed') count += 1
  t.same(await addWithKey('modest'), { result: ++count })
  await both((id) => servers[id].close())
  await both((id) => open(id))
  await assertOnce('recovered from storage', 0, 'EVICTED')
  const isFull = () => servers.a.member.status().problems.some(({ kind }) => kind === 'keys-full')
  await eventually(isFull, 'the problem')
  t.same(
    faults.filter((code) => !code.includes('WAITING')),
    [],
  )
})
