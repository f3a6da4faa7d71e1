/** Access hooks whose store is slow, in virtual time. */

import t from 'tap'
import { AccessHooks, undecided } from '#lib/service/gateway/access-hooks.js'
import { VirtualClock } from '#lib/sim/clock.js'

function setUp() {
  const clock = new VirtualClock()
  const hooks = new AccessHooks({ clock, isStrict: true, member: { report() {} } })
  const sleep = (ms, value?) => new Promise((resolve) => clock.setTimer(ms, () => resolve(value)))
  // Without a timer, virtual time would end before the last promises have settled.
  const tick = () => clock.setTimer(50, tick)
  tick()
  const run = async (promise) => {
    let isSettled = false
    void promise.finally(() => {
      isSettled = true
    })
    await clock.run(clock.now() + 120_000, () => isSettled)
    return isSettled ? await promise : 'no end'
  }
  return { clock, hooks, sleep, run }
}

const guards = {
  authenticate: (hooks, lookUp) => hooks.guardAuthenticate(lookUp),
  canWatch(hooks, lookUp) {
    const check = hooks.guardCanWatch(() => lookUp(true))
    return (caller) => check('topic', { caller })
  },
}

for (const [name, guard] of Object.entries(guards)) {
  t.test(`1,000 clients that try again get past a ${name} with 25 answers a second`, async (t) => {
    const { clock, hooks, sleep, run } = setUp()
    let freeAt = 0
    const check = guard(hooks, (value) => {
      freeAt = Math.max(freeAt, clock.now()) + 40
      return sleep(freeAt - clock.now(), value)
    })
    const clients = Array.from({ length: 1_000 }, async (_, at) => {
      while ((await check(`user ${at}`)) === undecided) await sleep(at)
    })
    t.not(await run(Promise.all(clients)), 'no end')
  })
}

t.test('a late answer serves one request with its token, for 4 s', async (t) => {
  const { hooks, sleep, run } = setUp()
  let count = 0
  const check = hooks.guardAuthenticate((token) => sleep(2_500, `${token}${++count}`))
  const ask = (...tokens) => run(Promise.all(tokens.map((token) => check(token))))
  t.strictSame(await ask('ann'), [undecided])
  t.strictSame(await ask('bob', 'ann', 'ann'), [undecided, 'ann1', undecided])
  await run(sleep(5_000))
  t.strictSame(await ask('ann', 'bob'), [undecided, undecided])
})

t.test('a late answer of canWatch is for its caller and topic only', async (t) => {
  const { hooks, sleep, run } = setUp()
  const check = hooks.guardCanWatch(() => sleep(2_500, true))
  const ask = (...pairs) =>
    run(Promise.all(pairs.map(([topic, caller, request]) => check(topic, { caller, request }))))
  await ask(['x', 'ann'])
  const others = [['y', 'ann'], ['x', 'bob'], ['x'], ['x', 'ann', {}]]
  t.strictSame(await ask(...others, ['x', 'ann']), [...others.map(() => undecided), true])
})

t.test('tokens that hang hold up no others, and are asked for again every 4 s', async (t) => {
  const { hooks, sleep, run } = setUp()
  let calls = 0
  const check = hooks.guardAuthenticate((token) => {
    calls += 1
    return token === 'good' ? sleep(400, token) : new Promise(() => {})
  })
  const tokens = Array.from({ length: 30 }, (_, at) => `token ${at}`)
  for (let round = 0; round < 30; round += 1)
    await run(Promise.all(tokens.map((each) => check(each))))
  t.equal(calls, 15 * tokens.length)
  t.strictSame(
    await run(Promise.all(tokens.map(() => check('good')))),
    tokens.map(() => 'good'),
  )
})

t.test('a call that is lost or fails late does not keep its token out', async (t) => {
  const fail = () => Promise.reject(new Error('the pool has timed out'))
  for (const first of [() => new Promise(() => {}), (sleep) => sleep(2_100).then(fail)]) {
    const { hooks, sleep, run } = setUp()
    let calls = 0
    const check = hooks.guardAuthenticate((token) =>
      ++calls === 1 ? first(sleep) : sleep(5, token),
    )
    t.strictSame([await run(check('ann')), await run(check('ann'))], [undecided, undecided])
    t.equal(await run(check('ann')), 'ann')
  }
})
