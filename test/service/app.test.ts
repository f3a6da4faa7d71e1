/** The sessions of a service, frame by frame. */

import t from 'tap'
import { Application } from '#lib/server/replica/application.js'
import { appOf } from '#lib/service/app.js'
import { parseService } from '#lib/service/definition.js'
import { ledger } from './ledger.js'

function begin(limits = {}) {
  let awaited = {}
  const observer = { claim: () => awaited, onEvents() {} }
  const app = appOf(parseService({ ...ledger, limits }), observer)
  const application = new Application(app, {})
  const root = app.init()
  application.begin('1'.repeat(32), root)
  let frameNo = 0
  const submit = (request) => {
    const answers = []
    awaited = { request, answer: (answer) => answers.push(answer) }
    const frame = { frameNo: ++frameNo, stamp: 0, kind: 'input', source: 's', data: Buffer.of() }
    application.apply(frame)
    return answers[0]
  }
  const open = (client) => {
    const { session } = submit({ type: 'open', client })
    return (first, unanswered = first) => {
      const calls = [{ kind: 0, name: 'append', args: '1', key: '' }]
      const answer = submit({ type: 'calls', client, session, unanswered, first, calls })
      return answer.replies?.[0] ?? answer.type
    }
  }
  return { application, root, open, submit }
}

t.test('a number runs once, in order, and its reply is kept until it is confirmed', async (t) => {
  const { root, open } = begin()
  const call = open('x')
  t.same(
    [call(1, 0), call(0), call(0), call(1, 0), call(0), call(2)],
    ['gap', '1', '1', '2', '1', '3'],
  )
  t.match(call(0), 'ERR_HOTPAIR_EVICTED')
  t.equal(open('x')(2), '3', 'a repeated open finds the same session')
  t.same([root.state.ids.length, root.tables.replyBytes], [3, 1])
})

t.test('a client that never confirms has a bounded number of replies', async (t) => {
  const { root, open } = begin()
  const call = open('x')
  for (let seq = 0; seq < 3_000; seq++) call(seq, 0)
  t.equal(root.tables.sessions.get('x').replies.length, 1_025)
})

t.test('the longest-idle session is evicted, and its calls stay refused', async (t) => {
  const { open } = begin({ sessions: 2 })
  const [x, y] = [open('x'), open('y')]
  t.same([y(0), x(0)], ['1', '2'])
  open('z')
  t.same([y(0), x(0)], ['evicted', '2'])
  open('y')
  t.equal(y(0), 'evicted', 'also in a later session of the same client')
})

t.test('a session ends with a new history, or when its client is ahead of the state', async (t) => {
  const { application, open } = begin()
  const [x, y] = [open('x'), open('y')]
  t.same([x(5), x(0)], ['evicted', 'evicted'])
  application.setHistory('2'.repeat(32))
  t.equal(y(0), 'evicted')
})
