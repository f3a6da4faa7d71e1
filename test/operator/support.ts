/** A real pair with an operator server on each member, and HTTP helpers. */

import type { Output } from 'hotpair'
import {
  type Operator,
  type OperatorOptions,
  type PairStatus,
  type SwitchoverAnswer,
  serveOperator,
} from 'hotpair/operator'
import type { Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { type Changes, type Count, echo, openPair, type Pair } from '../member/support.js'
import { deadlineMs, eventually } from '../support/timing.js'

export const token = 'a token of some length'

export interface ServedPair extends Pair<Count> {
  /** The server of the first member, which starts as primary. */
  readonly a: Operator
  readonly b: Operator
}

/** Opens both members, then an operator server for each on loopback. */
export async function openServedPair(
  t: Test,
  options: Omit<OperatorOptions, 'listen' | 'peer'> = {},
  changes: Changes<Count> = {},
): Promise<ServedPair> {
  return servePair(t, await openPair(t, (outputs: Output[]) => echo(outputs), changes), options)
}

/** Opens an operator server for each member on loopback. */
export async function servePair(
  t: Test,
  pair: Pair<Count>,
  options: Omit<OperatorOptions, 'listen' | 'peer'> = {},
): Promise<ServedPair> {
  const port = await freePorts(2, [pair.ports.a, pair.ports.b])
  const at = (number: number) => `127.0.0.1:${number}`
  const serve = async (member: (typeof pair)['first'], own: number, other: number) => {
    const addresses = { listen: at(own), peer: `http://${at(other)}` }
    const operator = await serveOperator(member, { ...addresses, ...options })
    t.teardown(() => operator.close())
    return operator
  }
  const a = await serve(pair.first, port, port + 1)
  return { ...pair, a, b: await serve(pair.second, port + 1, port) }
}

/** Sends a request; `shown` is the bearer token, if any. */
export function ask(
  { url }: Pick<Operator, 'url'>,
  path: string,
  { shown, ...init }: RequestInit & { readonly shown?: string } = {},
): Promise<Response> {
  const headers = new Headers(init.headers)
  if (shown !== undefined) headers.set('authorization', `Bearer ${shown}`)
  return fetch(new URL(path, url), { ...init, headers, signal: AbortSignal.timeout(deadlineMs) })
}

/** The status codes of the four health checks. */
export async function probe(server: Pick<Operator, 'url'>): Promise<Record<string, number>> {
  const codes: Record<string, number> = {}
  for (const name of ['healthz', 'readyz', 'primary', 'standby']) {
    codes[name] = (await ask(server, `/${name}`)).status
  }
  return codes
}

/** What may stand in an answer: what was asked for, or why not. */
export type Answer = Partial<SwitchoverAnswer> & { readonly message?: string }

/** The body of a response; the assertions of a test look at what matters of it. */
export async function answerOf<Body = Answer>(response: Promise<Response>): Promise<Body> {
  // Not validated: the caller knows what the route returns.
  return (await (await response).json()) as Body
}

/**
 * Polls until the status has both members: one that stalls for 250 ms is reported as unreachable.
 */
export function statusOfBoth(operator: Operator, shown?: string): Promise<PairStatus> {
  const fetchStatus = () => answerOf<PairStatus>(ask(operator, '/status', shown ? { shown } : {}))
  return eventually(fetchStatus, 'both members are seen', {
    accept: ({ members }) => !('unseen' in members.a) && !('unseen' in members.b),
  })
}

/** Posts `body` as JSON, or as the text that it is. */
export function post(operator: Operator, path: string, body: unknown): Promise<Response> {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  const headers = { 'content-type': 'application/json' }
  return ask(operator, path, { method: 'POST', body: text, headers })
}

/** A pair in sync with both operator endpoints; `urls` has a's address first. */
export async function openOperated(
  t: Test,
  options?: Parameters<typeof openServedPair>[1],
): Promise<ServedPair & { readonly urls: readonly [string, string] }> {
  const pair = await openServedPair(t, options)
  return { ...pair, urls: [new URL(pair.a.url).host, new URL(pair.b.url).host] }
}
