// suite: integration, alone
import { fileURLToPath } from 'node:url'
import { connect } from 'hotpair/client'
import t from 'tap'
import { freeAddress } from '../compat/support.js'
import { createDeployment } from '../process/bank.js'
import { start, startProgram } from '../support/processes.js'
import { eventually } from '../support/timing.js'

t.setTimeout(600_000)

const urlOf = (name) => new URL(`../../examples/checkout/${name}.js`, import.meta.url)
/** `test:full` passes 30. */
const kills = Number(process.argv[2] ?? 6)

t.test('every order is settled once, under one key', { timeout: 600_000 }, async (t) => {
  const address = await freeAddress()
  const provider = startProgram(t, fileURLToPath(urlOf('provider')), [address.split(':')[1], '200'])
  await eventually(() => provider.out.includes('listening'), 'the provider listens')

  const service = { authenticate: true, expose: ['checkout', 'status', 'totals', 'paid'] }
  const moduleText = (version) => `process.env.PROVIDER_URL = 'http://${address}'
    const { shop } = await import('${urlOf('shop')}')
    export const service = { ...shop, version: '${version}', migrate: (state) => state }
    export const authenticate = (token) => /^fake-token-of-user-(.+)/.exec(token)?.[1]`
  const pair = await createDeployment(t, moduleText(1), service)
  await pair.startWitness()
  await pair.startBoth()

  const stop = new AbortController()
  const { signal } = stop
  const endpoints = Object.values(pair.listen)
  const [alice, bob] = await Promise.all(
    ['alice', 'bob'].map((name) =>
      connect({ endpoints, token: `fake-token-of-user-${name}`, timeoutMs: 120_000 }),
    ),
  )
  t.teardown(() => Promise.all([stop.abort(), alice.close(), bob.close()]))
  const events = []
  void (async () => {
    for await (const id of alice.subscribe('paid')) events.push(id)
  })()
  const answers = new Map()
  let [count, isBuying] = [0, true]
  const buy = async () => {
    for (; isBuying && !signal.aborted; await pair.pause(10)) {
      const order = {
        id: `order-${++count}`,
        items: ['tea'],
        card: count % 7 ? 'good' : 'declined',
      }
      answers.set(
        order.id,
        await alice.call('checkout', order, { signal }).catch(({ code }) => code),
      )
    }
  }
  const buying = Promise.all(Array.from({ length: 4 }, buy))

  for (let round = 1; round <= kills; round += 1) {
    const { primary, standby } = await pair.roles()
    const victim = round % 6 === 0 ? standby : primary
    await pair.untilStatus(primary, ({ readiness }) => readiness.isReady)
    await pair.kill(victim)
    pair.start(victim)
    await pair.untilReady(victim)
    if (round === kills / 2) {
      pair.module = pair.write('second.mjs', moduleText(2))
      await pair.roll()
    }
    if (round % 5 !== 0) continue
    for (const member of 'ab') await pair.untilStatus(member, ({ readiness }) => readiness.isReady)
    const { code, err } = await start(t, ['switchover', '--config', pair.configOf('a')]).ended
    t.equal(code, 0, 'a switchover', { err })
  }
  isBuying = false
  await buying

  const refused = await alice
    .call('checkout', { id: 'x', items: ['tea', 'teapot', 'teapot'] })
    .catch((error) => error)
  t.match(refused, { declared: 'SOLD_OUT', data: { item: 'teapot' } })
  t.equal(await alice.query('status', 'order-1'), 'paid')
  await t.rejects(bob.query('status', 'order-1'), { declared: 'NOT_FOUND' })

  const charges = await (await fetch(`http://${address}`)).json()
  const paid = charges.filter(({ card }) => card === 'good').map(({ id }) => id)
  t.comment(`${count} orders, ${charges.filter(({ requests }) => requests > 1).length} sent again`)
  t.same(charges.map(({ id }) => id).sort(), [...answers.keys()].sort(), 'one key for each order')
  t.same(
    charges.map(({ id }) => answers.get(id)),
    charges.map(({ card, receipt }) =>
      card === 'good' ? { status: 'paid', receipt } : { status: 'declined' },
    ),
    "each caller has the provider's answer",
  )
  const stock = new Map(Object.entries({ tea: 1_000_000 - paid.length, teapot: 1 }))
  t.same(await alice.query('totals'), { stock, revenue: 500 * paid.length }, 'each is settled once')
  await eventually(() => events.length >= paid.length, 'the events arrive')
  t.same(events.sort(), paid.sort())
  t.same(
    pair.faultCodes.filter((code) => /DIVERGED|DIFFER|STATE|HANDLER/.test(code)),
    [],
  )
})
