// suite: quick, alone
import t from 'tap'
import { addNewProperties, outlineOf } from '#lib/dev/worker/new-properties.js'
import { ClassRegistry } from '#lib/service/replicated/classes/registry.js'

function reload(state, formerInit, init, classes) {
  const [former, outline] = [formerInit, init].map((each) => outlineOf(each, classes))
  return [addNewProperties(state, { initial: init(), outline, former, classes }), state]
}

t.test('a new property is added at any depth, also if it is null', async (t) => {
  const init = () => ({ a: { n: 0, m: [] }, toString: null })
  t.strictSame(
    reload({ a: { n: 5 } }, () => ({ a: { n: 0 } }), init),
    [['state.a.m', 'state.toString'], { a: { n: 5, m: [] }, toString: null }],
  )
})

t.test('deleted, replaced and randomly named properties stay as they are', async (t) => {
  const init = () => {
    const state = { gone: 1, other: { n: 0 }, [crypto.randomUUID()]: 1 }
    return Object.assign(state, { cycle: state })
  }
  t.strictSame(reload({ other: 'text' }, init, init), [[], { other: 'text' }])
})

t.test('a changed type and a frozen object need a migration', async (t) => {
  const code = 'ERR_HOTPAIR_MIGRATE'
  t.throws(
    () =>
      reload(
        new Map(),
        () => new Map(),
        () => ({}),
      ),
    { code },
  )
  t.throws(
    () =>
      reload(
        Object.freeze({}),
        () => ({}),
        () => ({ n: 0 }),
      ),
    { code },
  )
})

t.test(
  'an instance gains fields unless it is encoded, and plain data is no instance',
  async (t) => {
    class Account {}
    const [former, init] = [() => new Account(), () => Object.assign(new Account(), { limit: 1 })]
    const classes = (converter) =>
      new ClassRegistry([{ name: 'Account', prototype: Account.prototype, converter }])
    t.same(reload(former(), former, init, classes())[0], ['state.limit'])
    t.same(reload(former(), former, init, classes({}))[0], [])
    t.throws(() => reload({}, () => ({}), init, classes()), { code: 'ERR_HOTPAIR_MIGRATE' })
  },
)
