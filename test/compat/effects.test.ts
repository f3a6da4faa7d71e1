// suite: integration, alone
/** Beside release 0.3.0, effects and timers follow that release's rules. */

import { join } from 'node:path'
import { OperatorClient, serveOperator } from 'hotpair/operator'
import * as current from 'hotpair/service'
import t from 'tap'
import { optionsOf, portsOfPair } from '../member/support.js'
import { installFormer, skip } from '../process/former.js'
import { failureOf } from '../service/support.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually, soon } from '../support/timing.js'

const stuck = {
  run: () => new Promise(() => {}),
  timeoutMs: 600_000,
  done: (state) => ++state.done,
}
const service = {
  atomic: true,
  limits: { effects: 40 },
  init: () => ({ done: 0 }),
  commands: {
    add(_state, [name, count], ctx) {
      for (let at = 0; at < count; at += 1) ctx.start(name)
    },
    begin: (_state, _args, ctx) => ctx.setTimer('sweep', 0),
  },
  onTimer(_state, _timer, ctx) {
    ctx.setTimer('sweep', 600_000)
    throw new Error('broken')
  },
  effects: { mail: stuck, pay: stuck },
}

t.test('the new rules apply after an upgrade, and end with a rollback', { skip }, async (t) => {
  const old = await import(join(installFormer('0.3.0'), 'service/index.js'))
  const [folder, ports, servers, faults] = [temporaryFolder(t), await portsOfPair(), {}, new Set()]
  const open = async (id: string, release): Promise<void> => {
    await servers[id]?.close()
    const { app, ...options } = optionsOf(id, ports, undefined)
    const more = { storage: { folder: join(folder, id) }, warmup: false, digestEvery: 1 }
    servers[id] = await release.openService(service, { ...options, ...more })
    servers[id].member.on('fault', ({ error }) => faults.add(error.code))
    await soon(servers[id].member.until('paired'), `${id} is paired`)
  }
  t.teardown(() => Promise.all([servers.a.close(), servers.b.close()]))
  await Promise.all([open('a', current), open('b', old)])
  await servers.a.call('add', ['mail', 40])
  for (const release of [old, current, old]) {
    await open('b', release)
    const isNew = release === current
    faults.delete('ERR_HOTPAIR_PROCESS_THREW')
    await servers.a.call('begin')
    await eventually(() => faults.has('ERR_HOTPAIR_PROCESS_THREW'), 'the timer has failed')
    t.same(
      await failureOf(servers.b.call('add', ['pay', 1])),
      isNew ? { result: undefined } : 'EFFECTS_FULL not-executed',
    )
    const isFailing = () =>
      servers.a.member.status().problems.some(({ kind }) => kind === 'timers-failing')
    await eventually(() => isFailing() === isNew, 'only the new rules keep the timer')
  }
  const operator = await serveOperator(servers.a.member, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  await new OperatorClient(new URL(operator.url)).changeEffects('cancel', { all: true })
  await eventually(
    () => servers.b.member.read(({ done }) => done) === 41,
    'the old standby has run done',
  )
  t.same(
    [...faults].filter((code) => !/WAITING|PROCESS_THREW/.test(code)),
    [],
  )
})
