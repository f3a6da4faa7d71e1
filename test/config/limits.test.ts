/**
 * Defaults and bounds of limits that depend on each other. `test/member/options` tests each alone.
 */

import t from 'tap'
import { parseLimits } from '#lib/config/index.js'

const MiB = 1_048_576

t.test('by default a queue holds the largest input that may be allowed', async (t) => {
  t.equal(parseLimits({}).queueBytes, 64 * MiB)
  t.equal(parseLimits({ inputBytes: 64 * MiB }).queueBytes, 128 * MiB)
})

t.test('a queue must hold one input and what holding it costs', async (t) => {
  t.equal(parseLimits({ inputBytes: 3_904, queueBytes: 4_096 }).queueBytes, 4_096)
  t.throws(() => parseLimits({ inputBytes: 3_905, queueBytes: 4_096 }), {
    code: 'ERR_HOTPAIR_CONFIG',
    key: 'limits.queueBytes',
    message: /at least 4097, or inputBytes to at most 3904$/,
  })
})
