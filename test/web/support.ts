/** A pair in this process, and web clients whose requests a test can lose, cut or hold. */

import { setImmediate as turn } from 'node:timers/promises'
import { defineService, error, validated } from 'hotpair/service'
import { connect } from 'hotpair/web'
import type { Test } from 'tap'
import { z } from 'zod'
import { openServers } from '../service/support.js'

export const counter = defineService({
  init: () => ({ count: 0 }),
  errors: { BUSY: error(503) },
  limits: { events: 50 },
  commands: {
    add(state, _args, ctx) {
      ctx.publish('added', ++state.count)
      return state.count
    },
    say(_state, value, ctx) {
      ctx.publish('said', value)
      return value
    },
    refuse(_state, data, ctx) {
      throw ctx.error('BUSY', data)
    },
    fail() {
      throw Object.assign(new Error('no luck'), { status: 404, reason: 'test' })
    },
    strict: validated(z.object({ id: z.string() }), () => {}),
  },
  queries: { count: ({ count }) => count, echo: (_state, value) => value },
})

export async function openPair(t: Test, changes: object = {}) {
  const pair = await openServers(t, counter, { http: '127.0.0.1:0', ...changes })
  return { ...pair, endpoints: pair.servers.map(({ httpAddress }) => `http://${httpAddress}`) }
}

type Fetch = (url: string, init: RequestInit) => Promise<Response>

/** After connecting, each request goes to the next of `faults`, and then to `otherwise`. */
export async function openWeb(
  t: Test,
  endpoints: string[],
  faults: Fetch[] = [],
  { otherwise = fetch, isShared = true, ...options } = {},
) {
  const requests = []
  const send: Fetch = (url, init) => {
    const at = endpoints.findIndex((endpoint) => url.startsWith(`${endpoint}/`))
    // The client starts at the first endpoint, however slow the machine is.
    if (url.endsWith('/_hotpair')) return (at === 0 ? fetch : hold)(url, init)
    if (!isShared && url.endsWith('/_stream')) return problem(405, 'HTTP_REQUEST')(url, init)
    requests.push({ at, ...init })
    return (faults.shift() ?? otherwise)(url, init)
  }
  const client = await connect({ endpoints, fetch: send, ...options })
  t.teardown(() => client.close())
  return { client, requests, tried: () => requests.map(({ at }) => at) }
}

export const down: Fetch = () => Promise.reject(new TypeError('fetch failed'))

/** The member runs the request, but its answer is lost. */
export const lose: Fetch = async (url, init) => {
  await (await fetch(url, init)).text()
  return down(url, init)
}

export const hold: Fetch = (_url, { signal }) =>
  new Promise((_resolve, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

export function answer(status: number, type: string, body: unknown): Fetch {
  return async () => new Response(body, { status, headers: { 'content-type': type } })
}

export function problem(status: number, code: string, outcome = 'not-executed'): Fetch {
  const body = { status, code: `ERR_HOTPAIR_${code}`, outcome, detail: 'refused' }
  return answer(status, 'application/problem+json', JSON.stringify(body))
}

/**
 * Puts the timers of lib/web, and no others, on a clock that only `advance` moves. `Date.now`
 * and `performance.now` follow it there.
 */
export function useVirtualTime(t: Test) {
  const real = { setTimeout, clearTimeout }
  const realNow = Date.now
  const timers = new Set<{ at: number; fire(): void }>()
  const isWeb = () => new Error().stack.split('\n')[3].includes('/web/clock.js')
  let now = realNow()
  Date.now = () => (isWeb() ? now : realNow())
  const realSteady = performance.now.bind(performance)
  performance.now = () => (isWeb() ? now : realSteady())
  globalThis.setTimeout = (fire, delayMs, ...args) => {
    if (!isWeb()) return real.setTimeout(fire, delayMs, ...args)
    const timer = { at: now + delayMs, fire }
    timers.add(timer)
    return timer
  }
  globalThis.clearTimeout = (timer) => timers.delete(timer) || real.clearTimeout(timer)
  t.teardown(() => {
    Object.assign(globalThis, real)
    Date.now = realNow
    delete performance.now
  })
  async function advance(durationMs: number): Promise<void> {
    const end = now + durationMs
    for (;;) {
      await turn()
      const [next] = [...timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at)
      now = next?.at ?? end
      if (next === undefined) return
      timers.delete(next)
      next.fire()
    }
  }
  return { advance, timers }
}
