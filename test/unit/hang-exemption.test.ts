/** The library's own work within a call is an announced block, but cannot hide a hang. */

import { runInNewContext } from 'node:vm'
import t from 'tap'
import { HangExemption } from '#lib/assembly/hang-exemption.js'
import { LoopMarks } from '#lib/assembly/loop-marks.js'
import { TableSuspects } from '#lib/server/machine/suspect-handlers.js'
import { maxExemptMs, patienceMs } from '#lib/server/replica/quarantine.js'
import { AnnouncedBlocks } from '#lib/unit/announced-blocks.js'

const hangAfterMs = 500
const command = { kind: 'command', name: 'add', input: '' }
const query = { kind: 'query', name: 'all', args: '' }

/** `stallMs` is what heartbeats would report for a turn that began at time 0. */
function setUp(beforeReport = () => {}) {
  let [now, blockUntil] = [0, 0]
  const clock = { now: () => now }
  const blocks = new AnnouncedBlocks(clock, (ms) => {
    beforeReport(ms)
    blockUntil = now + ms
  })
  const marks = new LoopMarks()
  const told = []
  marks.exemption = new HangExemption({
    clock,
    hangAfterMs: () => hangAfterMs,
    setBlock(ms) {
      blocks.set(marks, ms)
      told.push(ms)
    },
  })
  const stallMs = () => Math.max(0, now - blockUntil)
  const spend = (ms) => {
    now += ms
    return stallMs()
  }
  const exempt = (ms) => marks.runExempt(() => spend(ms))
  const handle = (run) => marks.runHandler(command, { high: 0, low: 0 }, run)
  return { marks, blocks, told, clock, stallMs, spend, exempt, handle }
}

t.test('exempt work is no stall, and the code after it is one', async (t) => {
  const { marks, told, spend, exempt, handle } = setUp()
  handle(() => t.same([spend(100), exempt(3_000), exempt(3_000), spend(600)], [100, 0, 0, 600]))
  t.equal(marks.exemption.totalMs, 6_000)
  t.same(told, [maxExemptMs, 0, maxExemptMs - 3_000, 0])
})

t.test('each call has its own limit, and work outside a call has none', async (t) => {
  const { marks, exempt, handle } = setUp()
  handle(() => t.equal(exempt(maxExemptMs), 0))
  handle(() => t.equal(exempt(maxExemptMs + 700), 700))
  marks.markRead(query)
  t.equal(exempt(maxExemptMs), 0)
  marks.markRead(undefined)
  t.equal(exempt(700), 700)
})

t.test('exempt work may slow the rest of its call to almost twice the limit', async (t) => {
  const { spend, exempt, handle } = setUp()
  handle(() => {
    for (let row = 0; row < 99; row += 1) t.same([exempt(90), spend(10)], [0, 10])
  })
})

t.test('an endless loop around exempt work is a hang', async (t) => {
  const hungAfter = (ownMs, exemptMs) => {
    const { clock, stallMs, spend, exempt, handle } = setUp()
    handle(() => {
      while (stallMs() < hangAfterMs && clock.now() < 10 * maxExemptMs) {
        exempt(exemptMs)
        spend(ownMs)
      }
    })
    return clock.now()
  }
  t.equal(hungAfter(100, 0), 1_400)
  t.equal(hungAfter(50, 50), 2_500)
  t.equal(hungAfter(0, 100), maxExemptMs + hangAfterMs)
})

t.test('nested or failing work ends its block once', async (t) => {
  const { marks, spend, exempt, handle } = setUp()
  handle(() => {
    t.same(
      marks.runExempt(() => [exempt(1_000), spend(1_000)]),
      [0, 0],
    )
    t.throws(() => marks.runExempt(() => JSON.parse('')))
    t.equal(spend(600), 600)
  })
  t.equal(marks.exemption.totalMs, 2_000)
})

t.test('the end of a call ends a block whose work was interrupted', async (t) => {
  const { marks, spend } = setUp()
  marks.markRead(query)
  marks.runExempt(() => {
    marks.markRead(undefined)
    t.equal(spend(600), 600)
  })
})

for (const [moment, reportedMs] of Object.entries({ begins: maxExemptMs, ends: 0 }))
  t.test(`an interrupt while a block ${moment} leaves none open`, async (t) => {
    let isArmed = true
    const { marks, blocks, spend, exempt } = setUp((ms) => {
      if (!isArmed || ms !== reportedMs) return
      isArmed = false
      for (;;);
    })
    marks.markRead(query)
    const interrupted = () => runInNewContext('exempt(0)', { exempt }, { timeout: 200 })
    t.throws(interrupted, { code: 'ERR_SCRIPT_EXECUTION_TIMEOUT' })
    marks.markRead(undefined)
    t.equal(spend(600), 600)
    blocks.announce(1)()
    t.equal(spend(600), 600)
  })

t.test(
  'a handler from which the peer has returned may take as long, exempt work included',
  async (t) => {
    const { marks, blocks, clock, spend } = setUp()
    let mark: unknown
    const loop = {
      announceBlock: (ms) => blocks.announce(ms),
      runExempt: (work) => marks.runExempt(work),
      runHandler(handler, given, run) {
        mark = given
        return marks.runHandler(handler, given, run)
      },
    }
    const suspects = new TableSuspects({ loop, now: clock.now })
    const ms = maxExemptMs + hangAfterMs + patienceMs
    const convert = () => suspects.run(command, () => suspects.runExempt(() => spend(ms)))
    t.equal(convert(), hangAfterMs + patienceMs)
    suspects.onPeerHung(0, mark, false)
    suspects.onPeerResumed()
    t.same([convert(), spend(600)], [0, 600])
    t.equal(
      suspects.run(command, () => spend(ms)),
      ms - 2 * patienceMs,
      'no more without such work',
    )
  },
)
