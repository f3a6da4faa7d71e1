// suite: quick, alone
/**
 * Detection of a lost arbiter record, with responses in an order that the test chooses.
 */

import t from 'tap'
import type { ArbiterRecord } from '#lib/ports/arbiter.js'
import { RecordAudit } from '#lib/runtime/record-audit.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { epochOf } from '#lib/util/branded.js'
import { recordOf } from '../core/states.js'

/** 0: none. */
function kept(epoch: number): ArbiterRecord | undefined {
  return epoch === 0 ? undefined : { ...recordOf('a', epochOf(epoch)), claim: 1n }
}

/** An audit of an arbiter that is known to have stored epoch 5. */
function open() {
  const clock = new VirtualClock()
  const reads: ((answer: number | Error) => void)[] = []
  const results: boolean[] = []
  const audit = new RecordAudit({
    arbiter: {
      read: () =>
        new Promise((resolve, reject) => {
          reads.push((answer) => (answer instanceof Error ? reject(answer) : resolve(kept(answer))))
        }),
    },
    clock,
    onResult: (_, lost) => void results.push(lost !== undefined),
  })
  const show = (epoch: number) => audit.onNotice({ kind: 'record', record: kept(epoch) })
  show(5)
  results.length = 0
  const reach = () =>
    audit.onNotice({ kind: 'reach', isReachable: true, since: clock.now(), error: undefined })
  const answer = (given: number | Error) => {
    reads.shift()?.(given)
    return clock.run(clock.now() + 5_000)
  }
  return { audit, reads, results, show, reach, answer }
}

t.test('a missing or older record is reported once a read confirms it', async (t) => {
  for (const epoch of [0, 3]) {
    const { results, show, answer } = open()
    show(epoch)
    t.strictSame(results, [])
    await answer(epoch)
    t.strictSame(results, [true])
  }
})

t.test('a lagging watch, or a read overtaken by a grant, is not a loss', async (t) => {
  const { results, audit, show, answer } = open()
  show(3)
  await answer(5)
  show(3)
  audit.onRecord(kept(7))
  await answer(5)
  t.strictSame(results, [false, false])
})

t.test('a later notice overrides a pending read', async (t) => {
  const { results, show, answer } = open()
  show(0)
  show(7)
  await answer(0)
  t.strictSame(results, [false])
})

t.test('after a reconnect the record is read until a read succeeds', async (t) => {
  const { results, reach, answer } = open()
  reach()
  await answer(new Error('no majority'))
  await answer(0)
  t.strictSame(results, [true])
})

t.test('a closed audit does not retry', async (t) => {
  const { audit, reads, show, answer } = open()
  show(0)
  audit.close()
  await answer(new Error('closed'))
  t.equal(reads.length, 0)
})

t.test('a record that has lost its standby is reported until it is restored', async (t) => {
  const { audit, results, show, answer } = open()
  audit.onRecord({ ...recordOf('a', epochOf(5), true), claim: 2n })
  show(5)
  for (const epoch of [5, 5, 7]) await answer(epoch)
  t.strictSame(results, [false, true, true, false])
})
