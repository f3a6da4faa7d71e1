// suite: integration, alone
/**
 * `hotpair drill` against real members under load: every input is answered exactly once.
 */

import t from 'tap'
import { textOf } from '../member/support.js'
import { openOperated } from '../operator/support.js'
import { hotpair, start } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const rounds = process.env['CI_LONG'] === '1' ? 1_000 : 5

t.test('switching over and back under load loses nothing', async (t) => {
  const { first, second, outputs, urls } = await openOperated(t)
  let seq = 0
  const accepted: Promise<unknown>[] = []
  const feed = setInterval(() => {
    seq += 1
    const data = Buffer.from(String(seq))
    for (const member of [first, second]) {
      accepted.push(member.receive(data, { source: 'desk', seq }))
    }
  }, 5)
  t.teardown(() => clearInterval(feed))
  const { code, out } = await hotpair(t, ['drill', urls[1], '--rounds', `${rounds}`, '--json'])
  clearInterval(feed)
  await Promise.all(accepted)
  const report = JSON.parse(out)
  t.match([code, report], [0, { isDone: true, rounds, ruler: 'a', repeated: 0 }])
  t.ok(report.silentMs.max > 0 && report.silentMs.max <= report.tookMs.max)
  t.equal(first.role, 'primary')
  await eventually(() => outputs.length >= seq, 'all is delivered')
  t.same(
    outputs.map(textOf),
    Array.from({ length: seq }, (_, index) => String(index + 1)),
  )
})

t.test('an interrupted drill restores the primary', async (t) => {
  const { first, urls } = await openOperated(t)
  const running = start(t, ['drill', ...urls, '--rounds', '100000'])
  await eventually(() => first.role === 'standby', 'it has begun')
  running.child.kill('SIGINT')
  const { code, out } = await running.ended
  t.match([code, out], [1, /^STOPPED {2}test: .*; a is primary: interrupted\n/])
  t.equal(first.role, 'primary')
})

t.test('a signal that a launcher forwards does not cut a round short', async (t) => {
  const { first, urls } = await openOperated(t)
  const NODE_OPTIONS = `--import=${new URL('programs/forwarded-signal.js', import.meta.url)}`
  const running = start(t, ['drill', ...urls, '--rounds', '100000'], { NODE_OPTIONS })
  await eventually(() => first.role === 'standby', 'it has begun')
  running.child.kill('SIGTERM')
  t.match([(await running.ended).code, first.role], [1, 'primary'])
})

t.test('a drill does not start without a standby', async (t) => {
  const { first, second, urls } = await openOperated(t)
  await second.close()
  await eventually(() => !first.status().readiness.isReady, 'a knows that it is alone')
  const refused = { code: 1, out: /^REFUSED {2}test: no round completed; a is primary: member b / }
  t.match(await hotpair(t, ['drill', ...urls]), refused)
  t.match(await hotpair(t, ['drill', '127.0.0.1:1']), { code: 3, out: '' })
})
