/**
 * Whatever a program throws has words, for the library must not throw where it tells of it.
 */

import t from 'tap'
import { asPairError, PairError, reasonOf } from '#lib/api/errors.js'

t.test('what has a text is told by it', async (t) => {
  t.equal(reasonOf(new Error('out of range')), 'out of range')
  t.equal(reasonOf('a word'), 'a word')
  t.equal(reasonOf(undefined), 'undefined')
  t.equal(reasonOf(Symbol('sign')), 'Symbol(sign)')
})

t.test('what has none is told all the same', async (t) => {
  const none = 'something that has no text'
  const failing = () => {
    throw new Error('in the getter')
  }
  const untold: Record<string, [unknown, string]> = {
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
  for (const [what, [thrown, text]] of Object.entries(untold)) {
    t.equal(reasonOf(thrown), text, what)
    const error = asPairError(thrown, 'ERR_HOTPAIR_INVARIANT')
    t.ok(error instanceof PairError && error.cause === thrown, what)
  }
})
