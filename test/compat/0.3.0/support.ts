/** The services and helpers that the tests of release 0.3.0 share. */

import { readFileSync, writeFileSync } from 'node:fs'
import { error, event } from 'hotpair/service'
import { plain } from '../0.2.0/support.js'
import { facts } from '../facts.js'
import { keptFolder } from '../support.js'

export const release = keptFolder('0.3.0')
/** The stored logs hold this module's fingerprint and results, so it must never change. */
export const bank = `${release}bank.mjs`
export const token = 'fake-token-for-tests-only'
export const tokenOf = (caller: string): string =>
  `fake-token-of-user-${encodeURIComponent(caller)}`

/** Writes a copy of `bank` that adds `extra` cents to each deposit, and returns its name. */
export function changedBank(extra: number): string {
  const text = readFileSync(bank, 'utf8')
    .replace('hotpair/service', import.meta.resolve('hotpair/service'))
    .replace('BigInt(cents)', `BigInt(cents) + ${extra}n`)
  return writeText(`bank-${extra}.mjs`, text)
}

export function writeText(name: string, text: string): string {
  writeFileSync(name, text)
  return name
}

export function recordValue(label: string, value: unknown): void {
  facts.add(`${label} = ${JSON.stringify(plain(value))}`)
}

/** The result or the error of a call, as JSON data. */
export const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    (result) => ({ result: plain(result) }),
    ({ code, outcome, declared, data }) => ({
      code,
      outcome,
      ...(declared && { declared, data: plain(data) }),
    }),
  )

/** The first `count` server-sent events that have data, read without any code of hotpair. */
export async function readEvents(response: Response, count: number) {
  const events = []
  let unread = ''
  for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
    const blocks = (unread + text).split('\n\n')
    unread = blocks.pop()
    for (const block of blocks) {
      const fields = Object.fromEntries(
        [...block.matchAll(/^(\w+): ?(.*)$/gm)].map((match) => match.slice(1)),
      )
      if (fields.data !== undefined) events.push({ ...fields, data: JSON.parse(fields.data) })
    }
    if (events.length >= count) break
  }
  return events.slice(0, count)
}

export const values = {
  big: -255n,
  date: new Date(0),
  bytes: Buffer.of(255),
  set: new Set([Number.NaN]),
  map: new Map([['k', 1]]),
  own: { $hotpair: 1 },
}
export const counter = {
  init: () => ({ count: 0 }),
  errors: { POOR: error(402), PLAIN: error() },
  events: { count: event(), hidden: event() },
  commands: {
    add: (state, _, ctx) => {
      ctx.publish('count', ++state.count)
      return state.count
    },
    fail(state, name, ctx) {
      state.count += 100
      throw ctx.error(name, { lacking: 5n }, 'own words')
    },
    start: (_, [name, args], ctx) => ctx.start(name, args),
    inner: () => 'inner',
  },
  queries: {
    count: (state) => state.count,
    echo: (_, args) => args,
    values: () => values,
    caller: (_, __, { caller }) => caller,
  },
  effects: { work: { run: (args) => args } },
}
