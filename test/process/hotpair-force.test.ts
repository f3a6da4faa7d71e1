// suite: integration, alone
/** `hotpair switchover --force` against real members: its warning, confirmation and refusals. */

import { serveOperator } from 'hotpair/operator'
import t from 'tap'
import { openFenced, openWaiting } from '../operator/no-primary.js'
import { openOperated } from '../operator/support.js'
import { hotpair, startAtTerminal } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

const force = ['--to', 'b', '--force']

t.test('a script passes --yes, and an ordinary switchover suggests --force', async (t) => {
  const { member, operator } = await openWaiting(t)
  const refused = await hotpair(t, ['switchover', operator.url])
  t.match(refused, {
    code: 1,
    out: '',
    err: /now nobody is primary; start the member that is down/,
  })
  t.match(refused.err, "'hotpair switchover --to MEMBER --force'")

  const unasked = await hotpair(t, ['switchover', operator.url, ...force])
  t.match(unasked, { code: 2, out: '', err: /needs a terminal .* pass --yes/ })
  const dry = await hotpair(t, ['switchover', operator.url, ...force, '--dry-run'])
  t.match(dry, { code: 0, out: /^member b would start a new history from empty state/ })
  t.equal(member.role, 'starting', 'nothing has changed')

  const reason = ['--reason', 'fire']
  const done = await hotpair(t, [
    'switchover',
    operator.url,
    ...force,
    '--yes',
    ...reason,
    '--json',
  ])
  t.match([done.code, JSON.parse(done.out)], [0, { isDone: true, to: 'b', epoch: member.epoch }])
  t.match(done.err, /WARNING: no status from a .*\nIf a is still primary, this causes split brain/)
  t.equal(member.role, 'primary')
  const events = await hotpair(t, ['events', operator.url])
  t.match(
    events.out,
    /forced promotion of member b requested by 127\.0\.0\.1: fire\n.*forced by an operator/,
  )
  const already = await hotpair(t, ['switchover', operator.url, ...force, '--yes'])
  t.match(already, { code: 0, out: /^member b is already primary/, err: '' })
})

t.test('a person sees what may be lost, and names the member once more', async (t) => {
  const { a, b, second } = await openFenced(t)
  const confirmWith = async (answer: string) => {
    const running = startAtTerminal(t, ['switchover', a.url, b.url, ...force])
    await eventually(() => running.out.includes('begin a new history: '), 'it asks')
    t.equal(second.role, 'fenced', 'and has done nothing before')
    running.child.stdin.write(`${answer}\n`)
    return soon(running.ended, 'it has ended')
  }
  const no = await confirmWith('a')
  t.match(no, { code: 1, out: /cancelled: the confirmation was not b/ })
  t.equal(second.role, 'fenced')
  t.match((await confirmWith('')).code, 1)

  const yes = await confirmWith('b')
  t.match(yes, { code: 0, out: /state +\d+ frames +\d+ frames/ })
  t.match(
    yes.out,
    /member b is primary in epoch \d+ and has started a new history from a state of \d+/,
  )
  t.equal(second.role, 'primary')
})

t.test('force is refused while the peer is primary, even if the member cannot tell', async (t) => {
  const { member, operator, other } = await openWaiting(t, { isAlive: true })
  const theirs = await serveOperator(other, { listen: '127.0.0.1:0' })
  t.teardown(() => theirs.close())
  const urls = [operator.url, theirs.url]
  const refused = await hotpair(t, ['switchover', ...urls, ...force, '--yes'])
  t.match(refused, { code: 1, out: '', err: /cannot force: member a is primary.*now a is primary/ })
  t.same([member.role, other.role], ['starting', 'primary'])
})

t.test('invalid arguments, and a healthy pair', async (t) => {
  const { urls, first, second } = await openOperated(t)
  const wrong = (err: RegExp) => ({ code: 2, out: '', err })
  t.match(
    await hotpair(t, ['switchover', '--force', '--yes']),
    wrong(/--force requires --to MEMBER/),
  )
  t.match(await hotpair(t, ['switchover', '--yes']), wrong(/--yes requires --force/))
  const refused = await hotpair(t, ['switchover', urls[1], ...force, '--yes', '--json'])
  t.match([refused.code, JSON.parse(refused.out)], [1, { code: 'ERR_HOTPAIR_FORCE' }])
  t.same([first.role, second.role], ['primary', 'standby'])
})
