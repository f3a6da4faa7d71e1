/** Suggestions for misspelt commands and options. */

import t from 'tap'
import { closestMatch } from '#lib/cli/args.js'

const names = ['status', 'events', 'switchover', 'drill', 'run', 'record', 'replay']

t.test('one mistake in three letters is forgiven', async (t) => {
  const typos = { stauts: 'status', event: 'events', dril: 'drill', rnu: 'run', recrod: 'record' }
  for (const [word, name] of Object.entries(typos)) t.equal(closestMatch(word, names), name, word)
})

t.test('a unique prefix matches, an ambiguous one does not', async (t) => {
  t.equal(closestMatch('switch', names), 'switchover')
  t.equal(closestMatch('re', names), undefined)
})

t.test('a word far from every name has no match', async (t) => {
  for (const word of ['', 'x', 'failure', 'statistics'])
    t.equal(closestMatch(word, names), undefined)
})
