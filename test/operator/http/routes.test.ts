// suite: integration
import {
  type Entry,
  type Logger,
  type MemberStatus,
  type PairStatus,
  serveOperator,
} from 'hotpair/operator'
import t from 'tap'
import { codeOf, echo, open, optionsOf, portsOfPair } from '../../member/support.js'
import { eventually, soon } from '../../support/timing.js'
import { answerOf, ask, openServedPair, post, statusOfBoth } from '../support.js'

t.test('health checks return the role', async (t) => {
  const { a, b, first, second } = await openServedPair(t)
  const answers = async () => {
    const found: Record<string, string> = {}
    for (const [name, operator] of Object.entries({ a, b })) {
      for (const path of ['/primary', '/standby', '/readyz', '/healthz']) {
        const response = await ask(operator, path)
        found[`${name}${path}`] = `${response.status} ${(await response.text()).trim()}`
      }
    }
    return found
  }
  t.same(await answers(), {
    'a/primary': '200 primary',
    'a/standby': '503 primary',
    'a/readyz': '200 primary',
    'a/healthz': '200 ok',
    'b/primary': '503 standby',
    'b/standby': '200 standby',
    'b/readyz': '200 standby',
    'b/healthz': '200 ok',
  })
  await soon(first.switchover(), 'the switchover completes')
  t.equal((await ask(a, '/primary')).status, 503)
  t.equal((await ask(b, '/primary')).status, 200)
  const closed = first.close()
  t.match(first.status(), { canServe: false }, 'one that is closing is not ready')
  await closed
  t.equal((await ask(a, '/readyz')).status, 503, 'one that is closed is not ready')
  t.equal((await ask(a, '/healthz')).status, 200, 'and its process lives')
  await eventually(() => second.mode === 'solo', 'b is alone')
  t.equal((await ask(b, '/readyz')).status, 200)
})

t.test('the status shows both members, each as it sees itself', async (t) => {
  const { a, b, first, second } = await openServedPair(t)
  for (const [asked, operator] of [
    ['a', a],
    ['b', b],
  ] as const) {
    const status = await statusOfBoth(operator)
    t.match(status, {
      pair: 'test',
      asked,
      members: {
        a: { member: 'a', role: 'primary', mode: 'paired', epoch: first.epoch },
        b: { member: 'b', role: 'standby', epoch: first.epoch, history: second.history },
      },
    })
    t.match(status.members.a, { readiness: first.status().readiness })
  }
  const self = await answerOf<MemberStatus>(ask(b, '/status?only=self'))
  t.match(self, { member: 'b', incarnation: /^[0-9a-f]{16}$/ })

  await a.close()
  // The peer's status is cached for 200 ms, and a request may be delayed.
  const refused = /^127\.0\.0\.1:\d+ is unreachable: connection refused$/
  const alone = await eventually(
    () => answerOf<PairStatus>(ask(b, '/status')),
    'a is unreachable',
    { accept: ({ members }) => 'unseen' in members.a && refused.test(members.a.unseen) },
  )
  t.match(alone.members.b, { role: 'standby' })
})

t.test('events are numbered, and a listener that was cut off misses none', async (t) => {
  const { b, first, second } = await openServedPair(t)
  await soon(first.switchover(), 'the switchover completes')
  await eventually(() => second.mode === 'paired', 'and the pair is whole again')
  const entries = await answerOf<Entry[]>(ask(b, '/events'))
  const numbers = entries.map(({ no }) => no)
  t.same(
    numbers,
    numbers.map((_, index) => index + 1),
  )
  t.match(entries.filter(({ type }) => type === 'role').at(-1), {
    teller: 'b',
    role: 'primary',
    cause: 'switchover',
    at: Number,
  })
  const rest = await answerOf<Entry[]>(ask(b, `/events?after=${numbers.at(-2)}`))
  t.same(rest.slice(0, 1), entries.slice(-1), 'and what has happened since')

  const headers = { accept: 'text/event-stream', 'last-event-id': `${numbers.at(-2)}` }
  const stream = await ask(b, '/events', { headers })
  t.equal(stream.headers.get('content-type'), 'text/event-stream')
  let heard = ''
  const reading = (async () => {
    const decoder = new TextDecoder()
    for await (const piece of stream.body ?? []) {
      heard += decoder.decode(piece, { stream: true })
      if (heard.includes('"verdict"')) return
    }
  })()
  await first.close()
  await soon(reading, "the peer's exit is streamed")
  const ids = [...heard.matchAll(/^id: (\d+)$/gm)].map(([, id]) => Number(id))
  t.equal(ids[0], numbers.at(-1), 'what was missed comes first')
  t.same(
    ids,
    ids.map((_, index) => (ids[0] ?? 0) + index),
  )
})

t.test('a switchover is previewed, forwarded to the primary and recorded', async (t) => {
  const { a, b, first, second } = await openServedPair(t)
  const shown = await answerOf(post(b, '/switchover', { isDryRun: true }))
  t.match(shown, { isDone: false, from: 'a', to: 'b', says: /member b is in sync in \w+ \d+; 0/ })
  t.equal(first.role, 'primary', 'nothing was done')

  const reason = 'the fans of a are loud'
  const done = await post(b, '/switchover', { reason })
  t.equal(done.status, 200)
  t.match(await done.json(), {
    isDone: true,
    from: 'a',
    to: 'b',
    epoch: second.epoch,
    says: String,
  })
  t.equal(second.role, 'primary')
  const entries = await answerOf<Entry[]>(ask(a, '/events'))
  t.match(
    entries.find(({ type }) => type === 'operator'),
    { what: 'switchover', reason, by: '127.0.0.1' },
  )
})

t.test('a refused switchover gives the reason and changes nothing', async (t) => {
  const { a, b, first, second } = await openServedPair(t)
  const requests = [a, b, a, b].map((side) => answerOf(post(side, '/switchover', { to: 'b' })))
  const answers = await Promise.all(requests)
  t.equal(answers.filter(({ isDone }) => isDone).length, 1, 'of four at once one is done')
  for (const { isDone, says, message } of answers) {
    if (!isDone) t.match(says ?? message, /already in progress|already primary|at this moment/)
  }
  t.equal(second.role, 'primary', 'and none has reversed it')

  await first.close()
  await eventually(() => second.mode === 'solo', 'b is alone')
  const alone = await post(b, '/switchover', {})
  t.equal(alone.status, 409)
  t.match(await alone.json(), { message: /^no switchover: the peer cannot take over: / })
  const passedOn = await answerOf(post(a, '/switchover', {}))
  t.match(passedOn.message, /cannot take over/, 'whoever is asked')
})

t.test('invalid requests get a reason', async (t) => {
  const { a, first } = await openServedPair(t)
  const refusal = async (response: Response) => [
    response.status,
    (await answerOf(Promise.resolve(response))).message,
  ]
  t.same(await refusal(await ask(a, '/nothing')), [404, 'no such route: /nothing'])
  t.same(await refusal(await ask(a, '/switchover')), [405, '/switchover requires POST'])
  t.same(await refusal(await post(a, '/status', {})), [405, '/status requires GET'])
  t.same(await refusal(await ask(a, '/switchover', { method: 'POST', body: '{}' })), [
    415,
    'the body must be application/json',
  ])
  for (const [body, message] of [
    ['{', /must be a JSON object/],
    ['[]', /must be a JSON object/],
    ['null', /must be a JSON object/],
    [JSON.stringify({ reason: 'x'.repeat(5_000) }), /4096 bytes/],
    [{ reason: 'x'.repeat(501) }, /at most 500 characters/],
    [{ deadlineMs: 0 }, /from 1 to 600000/],
    [{ isDryRun: 'yes' }, /true or false/],
    [{ force: 'yes', to: 'b' }, /force must be true or false/],
    [{ force: true }, /force needs to/],
    [{ hurry: true }, /unknown key 'hurry'/],
  ] as const) {
    const response = await post(a, '/switchover', body)
    t.equal(response.status, 400, JSON.stringify(body).slice(0, 40))
    t.match((await answerOf(Promise.resolve(response))).message, message)
  }
  t.equal(first.role, 'primary')
})

t.test('settings are checked before anything is opened', async (t) => {
  const member = await open(t, optionsOf('a', await portsOfPair(), echo([])))
  for (const options of [
    { listen: '0.0.0.0:7480' },
    { listen: 'here' },
    // What JavaScript may hand over.
    { logger: { info: () => {} } as unknown as Logger },
    { listen: '127.0.0.1:70000' },
    { token: 'short' },
    { peer: 'control-b:7480' },
    { port: 7480 },
  ]) {
    t.equal(
      await codeOf(serveOperator(member, options)),
      'ERR_HOTPAIR_CONFIG',
      JSON.stringify(options),
    )
  }
  const one = await serveOperator(member, { listen: '127.0.0.1:0' })
  t.teardown(() => one.close())
  const same = { listen: new URL(one.url).host }
  t.equal(await codeOf(serveOperator(member, same)), 'ERR_HOTPAIR_ADDRESS_IN_USE')
  await one.close()
  await one.close()
  t.equal(member.role === 'stopped', false, 'the member goes on')
})
