// suite: integration, alone
/** `hotpair switchover` against real members: through either member, or refused with a remedy. */

import { serveOperator } from 'hotpair/operator'
import t from 'tap'
import { echo, openPair } from '../member/support.js'
import { openOperated } from '../operator/support.js'
import { hotpair } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

t.test('the standby becomes primary, through either member', async (t) => {
  const { first, second, urls } = await openOperated(t)
  const dry = await hotpair(t, ['switchover', urls[1], '--dry-run'])
  t.match(dry, { code: 0, out: /^member b is in sync in epoch \d+; 0 outputs and 0 frames/ })
  t.equal(first.role, 'primary')
  const reason = 'new disk in a'
  const done = await hotpair(t, ['switchover', ...urls, '--reason', reason])
  t.match(done, { code: 0, out: /^member b is primary in epoch \d+, after [\d.]+ ms\n$/, err: '' })
  t.equal(second.role, 'primary')
  t.match((await hotpair(t, ['events', urls[0]])).out, `by 127.0.0.1: ${reason}`)
  await soon(second.until('paired'), 'a can take over')
  const back = JSON.parse((await hotpair(t, ['switchover', urls[0], '--json'])).out)
  t.match(back, { isDone: true, from: 'b', to: 'a', epoch: first.epoch })
  const already = { code: 0, out: /^member a is already primary/ }
  t.match(await hotpair(t, ['switchover', urls[1], '--to', 'a']), already)
})

t.test('a refusal has the cause, the primary and a remedy', async (t) => {
  const { first, second, urls } = await openOperated(t)
  await second.close()
  await eventually(() => !first.status().readiness.isReady, 'a knows that it is alone')
  const { code, out, err } = await hotpair(t, ['switchover', urls[0]])
  t.same([code, out], [1, ''])
  t.match(err, /the peer cannot take over: member b .*; now a is primary/)
  t.match(err, "wait until 'hotpair status' shows OK")
  const json = await hotpair(t, ['switchover', urls[0], '--json'])
  const refused = { isDone: false, code: 'ERR_HOTPAIR_SWITCHOVER_STATE' }
  t.match([json.code, JSON.parse(json.out)], [1, refused])
  t.match(await hotpair(t, ['switchover', '127.0.0.1:1']), {
    code: 3,
    err: /no member is reachable/,
  })
  const long = ['switchover', urls[0], '--reason', 'x'.repeat(501)]
  t.match(await hotpair(t, long), { code: 2, err: /--reason must be a string of 0 to 500/ })
})

t.test('a missed deadline leaves the roles unchanged', async (t) => {
  let settle = () => {}
  const stuck = new Promise<void>((resolve) => {
    settle = resolve
  })
  const { first } = await openPair(t, () => ({ ...echo([]), deliver: () => stuck }))
  const operator = await serveOperator(first, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  const { url } = operator
  await soon(first.receive(Buffer.from('x')), 'an input is taken')
  const late = await hotpair(t, ['switchover', url, '--deadline', '50'])
  t.match(late, { code: 1, err: /by the deadline.*now a is primary.*longer --deadline/ })
  settle()
  t.match(await hotpair(t, ['switchover', url, '--to', 'b']), { code: 0 })
  const there = { code: 1, err: /cannot forward to the peer/ }
  t.match(await hotpair(t, ['switchover', url, '--to', 'b']), there)
})
