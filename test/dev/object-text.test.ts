import { inspect } from 'node:util'
import t from 'tap'
import { objectText } from '#lib/dev/worker/object-text.js'

t.test('a small tree looks as in a console', async (t) => {
  class Account {
    cents = 5n
  }
  for (const value of [
    {},
    [1, 'a', null],
    { 'a b': new Set([1]), at: new Date(0) },
    new Map([['k', new Account()]]),
    Buffer.from('a'),
  ])
    t.equal(objectText(value), inspect(value))
})

t.test('an object appears once, at its shortest path', async (t) => {
  const users = new Map(Array.from({ length: 50 }, (_, id) => [id, { name: `user ${id}` }]))
  for (const user of users.values()) user.friends = [...users.values()]
  const text = objectText({ users })
  t.equal(text.match(/name:/g).length, 50)
  t.equal(text.split('[see state.users.get(7)]').length, 51)
})

t.test('wide and deep states are shortened', async (t) => {
  const wide = (length, make) => Object.fromEntries(Array.from({ length }, (_, at) => [at, make()]))
  t.match(objectText(wide(1_000, () => 0)), '... 900 more')
  const leaves = objectText(wide(30, () => wide(30, () => wide(30, () => 'leaf')))).match(/leaf/g)
  t.ok(leaves.length < 10_000)
  let list = {}
  for (let count = 0; count < 20_000; count++) list = { list }
  t.equal(objectText(list).match(/list/g).length, 9)
})
