// suite: integration, alone
/** `hotpair events` against real members: past events in order, and new ones with `--follow`. */

import { serveOperator } from 'hotpair/operator'
import t from 'tap'
import { openOperated } from '../operator/support.js'
import { hotpair, start } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'

t.test('events of both members, as text and as lines of JSON', async (t) => {
  const { first, urls } = await openOperated(t)
  await soon(first.switchover(), 'b is primary')
  const { code, out, err } = await hotpair(t, ['events', ...urls])
  t.same([code, err], [0, ''])
  t.match(
    out,
    /^[-\d]+ [:\d]+\.\d{3} {2}a {2}role {8}changed from primary to standby in .*: switchover$/m,
  )
  t.match(
    out,
    /^[-\d]+ [:\d]+\.\d{3} {2}b {2}role {8}changed from standby to primary in .*: switchover$/m,
  )

  const after = async (no: number) => {
    const listed = await hotpair(t, ['events', urls[0], '--json', '--after', `${no}`])
    return listed.out.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]))
  }
  const done = (await after(0)).find(({ type }) => type === 'switchover')
  t.match(done, { teller: 'a', outcome: 'done' })
  t.same((await after(done.no - 1))[0], done)
  // The running pair may emit more events between two queries.
  const old = (await after(done.no)).filter(({ no }) => no <= done.no)
  t.same(old, [], 'only what came after it')
})

t.test('--follow continues after the endpoint restarts', async (t) => {
  const { first, second, a, urls } = await openOperated(t)
  const following = start(t, ['events', urls[0], '--follow'])
  const untilPrinted = (text: string) => eventually(() => following.out.includes(text), text)
  await soon(first.switchover(), 'b is primary')
  await untilPrinted('from primary to standby')
  await a.close()
  await eventually(() => following.err.includes('retrying'), 'the end of the connection')
  const side = await serveOperator(first, { listen: urls[0] })
  t.teardown(() => side.close())
  await eventually(() => following.err.includes('restarted'), 'its event numbers restart')
  await soon(second.until('paired'), 'a can take over')
  await soon(second.switchover(), 'a is primary')
  await untilPrinted('from standby to primary')
  t.equal(following.child.exitCode, null)
})

t.test('an unreachable member is named', async (t) => {
  const { first, b, urls } = await openOperated(t)
  await soon(first.switchover(), 'there are events')
  await b.close()
  const silent = `${urls[1]} is unreachable: connection refused`
  const half = { code: 0, out: /role/, err: `hotpair: ${silent}\n` }
  t.match(await hotpair(t, ['events', ...urls]), half)
  const none = { code: 3, out: '', err: `hotpair: no member is reachable\n  ${silent}\n` }
  t.match(await hotpair(t, ['events', urls[1]]), none)
  const after = { code: 2, err: /--after must be a whole number from 0 to \d+, not "x"/ }
  t.match(await hotpair(t, ['events', '--after', 'x']), after)
})
