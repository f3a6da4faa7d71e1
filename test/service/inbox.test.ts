/** What counts as a wait behind other calls. `overload.test.ts` shows what follows from it. */

import t from 'tap'
import { callKinds } from '#lib/calls/messages.js'
import { CallCosts } from '#lib/service/gateway/call-costs.js'
import { Inbox } from '#lib/service/gateway/load/inbox.js'
import { Load } from '#lib/service/gateway/load/load.js'

t.test('stalled commands count as one slow call, although cheap calls are answered', async (t) => {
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
      const measured = { submittedAt: now, tookMs: 0, answerBytes: 0 }
      const answer = { type: 'replies', replies: [''] }
      return submitter && (() => submitter.onAnswer(answer, entry.request, measured))
    }
    return { entry, take }
  }

  const held = Array.from({ length: 7 }, () => queue('untried').take())
  const waiting = queue('untried')
  t.equal(waiting.take(), undefined)
  for (; now < 2_000; now += 100) queue('cheap').take()()
  for (const answer of held) answer()
  t.ok(waiting.take())
  t.ok(waiting.entry.waitedMs <= 250, `${waiting.entry.waitedMs} ms`)
})
