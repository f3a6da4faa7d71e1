/**
 * Any thrown value can be described, because reporting an error must never throw.
 */

import t from 'tap'
import { asPairError, PairError, reasonOf } from '#lib/api/errors.js'

t.test('a thrown value is described by its message or string form', async (t) => {
  t.equal(reasonOf(new Error('out of range')), 'out of range')
  t.equal(reasonOf('a word'), 'a word')
  t.equal(reasonOf(undefined), 'undefined')
  t.equal(reasonOf(Symbol('sign')), 'Symbol(sign)')
})

t.test('a value without a string form gets a fixed description', async (t) => {
  const none = 'a value that cannot be converted to a string'
  const failing = () => {
    throw new Error('in the getter')
  }
  const unprintable: Record<string, [unknown, string]> = {
    'no prototype': [Object.create(null), none],
    'a text that throws': [{ toString: failing }, none],
    'a message that throws': [
      Object.defineProperty(new Error(), 'message', { get: failing }),
      none,
    ],
    'a message that is a symbol': [
      Object.assign(new Error(), { message: Symbol('m') }),
      'Symbol(m)',
    ],
    'a message without a prototype': [
      Object.assign(new Error(), { message: Object.create(null) }),
      none,
    ],
  }
  for (const [what, [thrown, text]] of Object.entries(unprintable)) {
    t.equal(reasonOf(thrown), text, what)
    const error = asPairError(thrown, 'ERR_HOTPAIR_INVARIANT')
    t.ok(error instanceof PairError && error.cause === thrown, what)
  }
})
