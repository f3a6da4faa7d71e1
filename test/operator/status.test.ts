// suite: integration
/** The status fields that are derived from a member's events. */

import { type Entry, OperatorClient, serveOperator } from 'hotpair/operator'
import t from 'tap'
import { echo, open, optionsOf, portsOfPair, startAlone } from '../member/support.js'
import { eventually } from '../support/timing.js'

t.test(
  'modeSince is when the pair became paired, not when the member became primary',
  async (t) => {
    const ports = await portsOfPair()
    const first = await open(t, optionsOf('a', ports, echo([])))
    const operator = await serveOperator(first, { listen: '127.0.0.1:0' })
    t.teardown(() => operator.close())
    const client = new OperatorClient(new URL(operator.url))
    await startAlone(first)
    await open(t, optionsOf('b', ports, echo([])))
    const isPaired = ({ type, mode }: Entry) => type === 'mode' && mode === 'paired'
    const events = await eventually(() => client.events(0), 'the pairing is logged', {
      accept: (entries) => entries.some(isPaired),
    })
    const { since = Infinity, modeSince = 0 } = await client.memberStatus()
    t.equal(modeSince, events.findLast(isPaired)?.at)
    t.ok(modeSince > since)
    const addresses = { a: [`127.0.0.1:${ports.a}`], b: [`127.0.0.1:${ports.b}`] }
    t.same((await client.memberStatus()).addresses, addresses, 'both addresses are reported')
  },
)
