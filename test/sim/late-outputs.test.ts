/** The S3 checker lets a replaced primary repeat a late output only after its own attempt failed. */

import t from 'tap'
import { OutputCheck } from './check/outputs.js'

const output = { history: 'h', channel: 'out', number: 1, digest: 7, firstOfEpoch: 1 }
const retry = { ...output, epoch: 3, isRepeat: true }
const fail = (check) => check.failed('a', output)

/** b takes over and sends an output, a sends it late, `between` runs, and a sends the `retries`. */
function violations(between, ...retries) {
  const found = []
  const check = new OutputCheck({
    findings: { report: (rule, text) => found.push(`${rule}: ${text}`) },
    clock: { now: () => 0 },
    arbiters: { size: 1 },
    largest: { inFlight: 1 },
    settings: { deliverTimeoutMs: 1_000 },
  })
  check.takenOver('b', { epoch: 2, inDoubt: [output] })
  check.begun('b', { ...output, epoch: 2, isRepeat: true })
  check.begun('a', { ...output, epoch: 1, isRepeat: false })
  between(check)
  for (const each of retries) check.begun('a', each)
  check.checkRepeats()
  return found.join('\n')
}

t.test('a failed late delivery justifies one marked retry of the same bytes', async (t) => {
  t.equal(violations(fail, retry), '')
  t.match(violations(fail, retry, retry), /^S3: .* had not listed it/)
  t.match(violations(fail, { ...retry, isRepeat: false }), /^S3: .* without a repeat mark/)
  t.match(violations(fail, { ...retry, digest: 8 }), /^S3: .* different bytes/)
})

t.test('a late delivery that has not failed justifies no retry', async (t) => {
  for (const between of [() => {}, (check) => check.failed('b', output)]) {
    t.match(violations(between, retry), /^S3: .* had not listed it/)
  }
})

t.test(
  'an election justifies one marked repeat of what the replaced primary still sends',
  async (t) => {
    const violationsOf = (electedEpoch, ...repeats) => {
      const found = []
      const check = new OutputCheck({
        findings: { report: (rule, text) => found.push(`${rule}: ${text}`) },
        clock: { now: () => 0 },
        largest: { inFlight: 1 },
        settings: { deliverTimeoutMs: 1_000 },
      })
      check.onElection(electedEpoch)
      check.begun('b', { ...output, epoch: 2, isRepeat: false })
      for (const each of repeats) check.begun('a', each)
      check.checkRepeats()
      return found.join('\n')
    }
    t.equal(violationsOf(3, retry), '')
    t.match(violationsOf(2, retry), /^S3: .* had not listed it/)
    t.match(violationsOf(3, retry, retry), /^S3: .* had not listed it/)
    t.match(violationsOf(3, { ...retry, isRepeat: false }), /^S3: .* without a repeat mark/)
    t.match(violationsOf(3, { ...retry, digest: 8 }), /^S3: .* different bytes/)
  },
)

/** a is elected in epoch 3, and b is the replaced primary. Each of `sent` is a sender and an output. */
function afterElection(...sent) {
  const found = []
  const check = new OutputCheck({
    findings: { report: (rule, text) => found.push(`${rule}: ${text}`) },
    clock: { now: () => 0 },
    arbiters: { size: 1 },
    largest: { inFlight: 1 },
    settings: { deliverTimeoutMs: 1_000, copies: 2 },
  })
  check.onColdStart()
  check.onElection(3)
  for (const [by, each] of sent)
    check.begun(by, { ...(by === 'a' ? retry : { ...output, epoch: 2 }), ...each })
  check.checkRepeats()
  return found.join('\n')
}

t.test('whoever repeats a late output must mark it, and send the same bytes', async (t) => {
  const late = [['a'], ['b', { number: 2 }]]
  t.equal(afterElection(...late, ['b', { number: 2, isRepeat: true }], ['a', { number: 2 }]), '')
  t.match(afterElection(...late, ['b', { number: 2 }]), /^S3: .* without a repeat mark/)
  t.match(
    afterElection(...late, ['a', { number: 2, isRepeat: false }]),
    /^S3: .* without a repeat mark/,
  )
  t.match(afterElection(...late, ['a', { number: 2, digest: 8 }]), /^S3: .* different bytes/)
})

t.test('a replaced primary may be ahead of an elected one by more than inFlight', async (t) => {
  t.equal(afterElection(['b'], ['b', { number: 2 }], ['a'], ['a', { number: 2 }]), '')
})
