/**
 * When an arbiter is said to have lost its record, with answers in an order that the test chooses.
 */

import t from 'tap'
import { RecordAudit } from '#lib/arbiter/record-audit.js'
import type { ArbiterNotice, ArbiterRecord } from '#lib/ports/arbiter.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { epochOf } from '#lib/util/branded.js'
import { recordOf } from '../core/states.js'

/** 0: none. */
function kept(epoch: number): ArbiterRecord | undefined {
  return epoch === 0 ? undefined : { ...recordOf('a', epochOf(epoch)), claim: 1n }
}

/** An audit of an arbiter that is known to have kept reign 5. */
function open() {
  const clock = new VirtualClock()
  const reads: ((answer: number | Error) => void)[] = []
  const told: boolean[] = []
  const known = { epoch: 5 }
  let see: (sight: ArbiterNotice) => void
  const audit = new RecordAudit({
    arbiter: {
      read: () =>
        new Promise((resolve, reject) => {
          reads.push((answer) => (answer instanceof Error ? reject(answer) : resolve(kept(answer))))
        }),
      watch: (listener) => {
        see = listener
        return () => {}
      },
    },
    clock,
    known: () => known.epoch,
    found: (isLost) => void told.push(isLost),
  })
  const show = (epoch: number) => see({ kind: 'record', record: kept(epoch) })
  const reach = () =>
    see({ kind: 'reach', isReachable: true, since: clock.now(), error: undefined })
  const answer = (given: number | Error) => {
    reads.shift()?.(given)
    return clock.run(clock.now() + 5_000)
  }
  return { audit, reads, told, known, show, reach, answer }
}

t.test('no record, or an older one, is a loss once a read says so too', async (t) => {
  for (const epoch of [0, 3]) {
    const { told, show, answer } = open()
    show(epoch)
    t.strictSame(told, [])
    await answer(epoch)
    t.strictSame(told, [true])
  }
})

t.test('a watch that is behind is none, nor a read that a grant has overtaken', async (t) => {
  const { told, known, show, answer } = open()
  show(3)
  known.epoch = 7
  await answer(5)
  t.strictSame(told, [false])
})

t.test('what is shown after a read was begun counts, and not its late answer', async (t) => {
  const { told, show, answer } = open()
  show(0)
  show(7)
  await answer(0)
  t.strictSame(told, [false])
})

t.test('one that is reached again is read, until it answers', async (t) => {
  const { told, reach, answer } = open()
  reach()
  await answer(new Error('no majority'))
  await answer(0)
  t.strictSame(told, [true])
})

t.test('a closed audit asks no more', async (t) => {
  const { audit, reads, show, answer } = open()
  show(0)
  audit.close()
  await answer(new Error('closed'))
  t.equal(reads.length, 0)
})
