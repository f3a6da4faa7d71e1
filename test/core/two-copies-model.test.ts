// suite: integration, computing
/** The rules of `storage.copies: 2` hold in their model, and each one is needed. */

import t from 'tap'
import { Model, weakenings } from './two-copies-model.js'

t.setTimeout(600_000)

t.test('no order of steps and crashes breaks a promise', async (t) => {
  t.strictSame(new Model({ epochs: 3, length: 3 }).search().steps, undefined)
})

t.test('a lost disk causes no wrong answer', async (t) => {
  t.strictSame(new Model({ epochs: 3, length: 2, losesDisks: true }).search().steps, undefined)
})

for (const broken of weakenings) {
  t.test(`the search finds a violation with ${broken}`, async (t) => {
    const losesDisks = /empty|tail|record/.test(broken)
    t.type(new Model({ epochs: 4, length: 2, losesDisks, broken }).search().violation, 'string')
  })
}
