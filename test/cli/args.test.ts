/**
 * What was probably meant: near enough to help, and never a guess.
 */

import t from 'tap'
import { nearest } from '#lib/cli/args.js'

const names = ['status', 'events', 'switchover', 'drill', 'run', 'record', 'replay']

t.test('one mistake in three letters is forgiven', async (t) => {
  const meant = { stauts: 'status', event: 'events', dril: 'drill', rnu: 'run', recrod: 'record' }
  for (const [word, name] of Object.entries(meant)) t.equal(nearest(word, names), name, word)
})

t.test('the beginning of one name is enough, that of two is not', async (t) => {
  t.equal(nearest('switch', names), 'switchover')
  t.equal(nearest('re', names), undefined)
})

t.test('what is far from all is no name', async (t) => {
  for (const word of ['', 'x', 'failure', 'statistics']) t.equal(nearest(word, names), undefined)
})
