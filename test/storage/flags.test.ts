/** The flags of a log: what holds, what a write may say, and what the disk may say meanwhile. */

import t from 'tap'
import { Flags, noFlags } from '#lib/storage/flags.js'

function soloPrimary(sync = 'always') {
  const flags = new Flags(sync, () => false)
  flags.beginEpoch(true, 'state-only')
  return flags
}

function write(flags) {
  const written = flags.beginWrite(flags.current, false)
  flags.onStored(written)
  flags.onWritten(written)
}

t.test("a log is complete with 'always', and with 'interval' only at a clean close", async (t) => {
  t.equal(soloPrimary('always').current.isComplete, true)
  for (const isClean of [true, false]) {
    const flags = soloPrimary('interval')
    t.equal(flags.current.isComplete, false)
    flags.beginClose(isClean)
    t.hasStrict(flags.current, { isComplete: isClean, isClosed: true })
  }
})

t.test('the disk may say solo from the start of a write until another has ended', async (t) => {
  const flags = soloPrimary()
  t.equal(flags.stored.isSolo, false)
  flags.beginWrite(flags.current, false)
  t.equal(flags.stored.isSolo, true)
  flags.setSolo(false)
  const written = flags.beginWrite(flags.current, false)
  t.equal(flags.stored.isSolo, true)
  flags.onStored(written)
  t.equal(flags.stored.isSolo, false)
})

t.test('a write has a flag only if it held at its end and still holds', async (t) => {
  const flags = soloPrimary()
  const sealed = flags.current
  t.hasStrict(flags.beginWrite(noFlags, false), { isSolo: false, isComplete: false })
  flags.beginEpoch(false, 'outputs-may-differ')
  t.hasStrict(flags.beginWrite(sealed, false), { isSolo: false, isComplete: false })
})

t.test('a write to a failing disk does not newly say solo', async (t) => {
  const flags = soloPrimary()
  t.equal(flags.beginWrite(flags.current, true).isSolo, false)
  write(flags)
  t.equal(flags.beginWrite(flags.current, true).isSolo, true)
})

t.test('a flag that no longer holds is stale until it is revoked', async (t) => {
  const flags = soloPrimary()
  write(flags)
  t.strictSame([flags.stale, flags.hasChanged], [undefined, false])
  flags.beginEpoch(false, 'outputs-may-differ')
  t.equal(flags.hasChanged, true)
  for (const flag of ['isSolo', 'isComplete']) {
    t.equal(flags.stale, flag)
    flags.onRevoked(flag)
  }
  t.equal(flags.stale, undefined)
})

t.test('after a recovery, the flags before an unproven last write count too', async (t) => {
  const flags = new Flags('always', () => false)
  flags.onRecovered(noFlags, { ...noFlags, isSolo: true })
  t.strictSame([flags.current.isSolo, flags.stored.isSolo], [false, true])
  flags.onUnusable(undefined)
  t.hasStrict(flags.stored, { isSolo: true, isComplete: true })
})

t.test(
  'closing a member that has only recovered does not make a crash a clean close',
  async (t) => {
    for (const isClosed of [true, false]) {
      const flags = new Flags('always', () => false)
      flags.onRecovered({ ...noFlags, isClosed })
      flags.beginClose(true)
      t.equal(flags.current.isClosed, isClosed)
    }
  },
)

t.test('a follower of other code is unmatched unless it is in sync', async (t) => {
  const flags = new Flags('always', () => false)
  flags.beginEpoch(false, 'results-before-ack')
  t.hasStrict(flags.current, { isUnmatched: true, areAccepted: false })
  flags.setCondition('in-sync')
  t.hasStrict(flags.current, { isUnmatched: false, areAccepted: true })
})
