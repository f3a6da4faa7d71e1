/**
 * The in-memory arbiter meets the same contract as the real ones.
 */

import t from 'tap'
import { systemClock } from '#lib/runtime/clock.js'
import { ReferenceArbiter } from '../sim/arbiter.js'
import { arbiterContract } from './contract.js'
import { recordOf } from './records.js'

const arbiters = new Map<string, ReferenceArbiter>()

arbiterContract('in memory', {
  open: (_, pair) => {
    const arbiter = arbiters.get(pair) ?? new ReferenceArbiter()
    arbiters.set(pair, arbiter)
    return arbiter.client(systemClock)
  },
})

t.test('a stored record is a copy', async (t) => {
  const arbiter = new ReferenceArbiter()
  const inSync = [...recordOf({}).inSync]
  const record = { ...recordOf({}), inSync }
  arbiter.swap(undefined, record)
  inSync.pop()
  t.equal(arbiter.read()?.inSync.length, 2)
})
