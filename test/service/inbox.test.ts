/** What counts as a wait behind other calls. `overload.test.ts` shows what follows from it. */

import t from 'tap'
import { callKinds } from '#lib/calls/messages.js'
import { CallCosts } from '#lib/service/gateway/call-costs.js'
import { Inbox } from '#lib/service/gateway/load/inbox.js'
import { Load } from '#lib/service/gateway/load/load.js'

/** A member that has submitted as many slow calls as it may. Each call has a connection of its own. */
function fullMember() {
  let now = 0
  const clock = { now: () => now }
  const load = new Load({ clock, service: { isStrict: true }, member: { server: {} } })
  const names = { commands: new Map([['untried', 0]]), queries: new Map() }
  const costs = new CallCosts(names, { isSpent: false, spend() {} })
  const queue = (name) => {
    const inbox = new Inbox({ clock, load, costs }, { onAnswer() {} })
    const calls = [{ kind: callKinds.command, name, args: '' }]
    inbox.add({ type: 'calls', session: 1, first: 1, calls }, Buffer.of())
    const entry = inbox.first
    const take = () => {
      const submitter = inbox.take(entry, () => {})
      const measured = { submittedAt: now, tookMs: name === 'cheap' ? 0 : 8, answerBytes: 0 }
      const answer = { type: 'replies', replies: [''] }
      return submitter && (() => submitter.onAnswer(answer, entry.request, measured))
    }
    return { entry, take }
  }
  const answerCheapCalls = (forMs, then = () => {}) => {
    for (const end = now + forMs; now < end; then()) {
      now += 100
      queue('cheap').take()()
    }
  }
  const held = Array.from({ length: 7 }, () => queue('untried').take())
  return { load, queue, held, answerCheapCalls }
}

t.test('stalled commands count as one slow call, although cheap calls are answered', async (t) => {
  const { queue, held, answerCheapCalls } = fullMember()
  const waiting = queue('untried')
  t.equal(waiting.take(), undefined)
  answerCheapCalls(2_000)
  for (const answer of held) answer()
  t.ok(waiting.take())
  t.ok(waiting.entry.waitedMs <= 250, `${waiting.entry.waitedMs} ms`)
})

t.test('beside stalled commands, a cheap call still waits behind other cheap calls', async (t) => {
  const { load, queue, answerCheapCalls } = fullMember()
  answerCheapCalls(100)
  const waiting = queue('cheap')
  answerCheapCalls(2_000)
  t.ok(waiting.take())
  t.same([waiting.entry.waitedMs, load.isProgressing], [2_000, true])
})

t.test('a slow call waits behind slow calls that are answered between cheap ones', async (t) => {
  const { queue, held, answerCheapCalls } = fullMember()
  const replaceOne = () => {
    held.shift()()
    held.push(queue('untried').take())
  }
  answerCheapCalls(100, replaceOne)
  const waiting = queue('untried')
  t.equal(waiting.take(), undefined)
  answerCheapCalls(2_000, replaceOne)
  held.shift()()
  t.ok(waiting.take())
  t.equal(waiting.entry.waitedMs, 2_000)
})
