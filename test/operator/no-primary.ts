/**
 * Pairs in which member b waits and nobody will rule by itself, or so it seems to b.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Member, Output } from 'hotpair'
import { type Operator, serveOperator } from 'hotpair/operator'
import type { Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import {
  type Count,
  echo,
  eventually,
  nextEvent,
  open,
  openPair,
  optionsOf,
  soon,
} from '../member/support.js'
import { type ServedPair, servePair } from './support.js'

export interface Waiting {
  readonly member: Member<Count>
  readonly operator: Operator
}

/**
 * Member b has started anew and is blank: it remembers that a, which does not answer, may hold the
 * state. `isAlive`: a rules all the same, and only its beats do not come through.
 */
export async function openWaiting(
  t: Test,
  { isAlive = false } = {},
): Promise<Waiting & { readonly other: Member<Count> }> {
  const folder = mkdtempSync(join(tmpdir(), 'hp-unruled-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const { ports, first, second, outputs } = await openPair(t, echo, { folder })
  await Promise.all([second.close(), ...(isAlive ? [] : [first.close()])])
  // Neither finds the other one where it was.
  const port = await freePorts(4, [ports.a, ports.b])
  const options = optionsOf('b', { a: port, b: port + 2 }, echo(outputs), { folder })
  const member = await open(t, options)
  const operator = await serveOperator(member, { listen: '127.0.0.1:0' })
  t.teardown(() => operator.close())
  return { member, operator, other: first }
}

/**
 * Member b holds a state that may lack something, for a was closed while b had lost step. Both are
 * served.
 */
export async function openFenced(t: Test): Promise<ServedPair> {
  let opened = 0
  const appOf = (outputs: Output[]) => {
    opened += 1
    const app = echo(outputs)
    if (opened === 1) return app
    // The second member says something else: it loads again, and soon waits before it does.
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
