/** Pairs in which member b waits, and sees no way for the pair to get a primary by itself. */

import type { Member, Output } from 'hotpair'
import { type Operator, serveOperator } from 'hotpair/operator'
import type { Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { type Count, echo, nextEvent, open, openPair, optionsOf } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { aloneTiming, eventually, soon } from '../support/timing.js'
import { type ServedPair, servePair } from './support.js'

export interface Waiting {
  readonly member: Member<Count>
  readonly operator: Operator
}

/**
 * Member b has restarted without state. Its record shows that a, which is unreachable, may hold the
 * state. With `isAlive`, a is still primary, but its heartbeats do not arrive.
 */
export async function openWaiting(
  t: Test,
  { isAlive = false } = {},
): Promise<Waiting & { readonly other: Member<Count> }> {
  const folder = temporaryFolder(t)
  const { ports, first, second, outputs } = await openPair(t, echo, { folder })
  await Promise.all([second.close(), ...(isAlive ? [] : [first.close()])])
  // On new ports, the members cannot find each other.
  const port = await freePorts(4, [ports.a, ports.b])
  const options = optionsOf('b', { a: port, b: port + 2 }, echo(outputs), {
    ...aloneTiming,
    folder,
  })
  const member = await open(t, options)
  const operator = await serveOperator(member, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  return { member, operator, other: first }
}

/**
 * Member b is fenced, because a was closed while b was out of sync. Both members have an operator
 * server.
 */
export async function openFenced(t: Test): Promise<ServedPair> {
  let opened = 0
  const appOf = (outputs: Output[]) => {
    opened += 1
    const app = echo(outputs)
    if (opened === 1) return app
    // The second member diverges, so it resyncs repeatedly and soon backs off.
    const process: typeof app.process = (state, frame, context) => {
      app.process(state, { ...frame, data: Buffer.from('otherwise') }, context)
    }
    return { ...app, process }
  }
  // By default close() would wait until b is in sync again, and b would take over.
  const pair = await openPair(t, appOf, { closeTimeoutMs: 0 })
  const { first, second } = pair
  const rests = nextEvent(second, 'resync', ({ waitMs }) => waitMs > 0)
  let isResting = false
  void rests.finally(() => {
    isResting = true
  })
  while (!isResting) {
    await soon(first.until('paired'), 'both are in sync')
    await soon(first.receive(Buffer.from('x')), 'an input is taken')
  }
  await eventually(() => first.mode === 'solo', 'a knows that b is out of sync')
  await first.close()
  await eventually(() => second.role === 'fenced', 'b holds what it has')
  return servePair(t, pair)
}
