/** An answer is released only if it describes the state that the pair has accepted. */

import { setImmediate as turn } from 'node:timers/promises'
import t from 'tap'
import { systemClock } from '#lib/runtime/clock.js'
import { Submissions } from '#lib/service/gateway/submissions.js'

/** Submits one request to a member at frame 4, and runs `steps`. Returns what the submitter saw. */
async function outcomeOf(steps) {
  const seen = []
  const sent = []
  const stateOf = (history) => ({ tables: { history } })
  const member = {
    history: 'first',
    current: { state: stateOf('first'), frameNo: 4 },
    submit: ({ source, seq, answer }) => sent.push({ id: { source, seq }, answer }),
  }
  let ids = 0
  const submissions = new Submissions(member, systemClock, () => `source-${++ids}`)
  const submitter = { onAnswer: (answer) => seen.push(answer), onLost: () => seen.push('lost') }
  submissions.submit({}, new Uint8Array(9), submitter)
  const [{ id, answer }] = sent
  let runs = 0
  const actions = {
    accept: () => answer.resolve({ frameNo: 5 }),
    reject: () => answer.reject(new Error('refused')),
    process() {
      member.current.frameNo = 5
      submissions.claim(id)?.answer(`run ${++runs}`, member.current.state.tables)
    },
    transferBefore: () => Object.assign(member.current, { state: stateOf('first'), frameNo: 4 }),
    transferPast: () => Object.assign(member.current, { state: stateOf('first'), frameNo: 9 }),
    newHistory: () => Object.assign(member.current.state.tables, { history: 'second' }),
  }
  for (const step of steps.split(' ')) {
    actions[step]()
    await turn()
    submissions.checkAll()
  }
  submissions.submit({}, new Uint8Array(0), submitter)
  return [...seen, submissions.bytes, sent[1].id.source]
}

for (const [steps, ...expected] of [
  ['process', 9, 'source-1'],
  ['accept', 9, 'source-1'],
  ['process accept', 'run 1', 0, 'source-1'],
  ['accept process', 'run 1', 0, 'source-1'],
  ['process transferPast accept', 'lost', 0, 'source-1'],
  ['process transferBefore accept process', 'run 2', 0, 'source-1'],
  ['accept transferPast', 'lost', 0, 'source-1'],
  ['accept transferBefore', 'lost', 0, 'source-1'],
  ['newHistory process accept', 'lost', 0, 'source-1'],
  ['process reject', 'lost', 0, 'source-2'],
]) {
  t.test(steps, async (t) => t.same(await outcomeOf(steps), expected))
}
