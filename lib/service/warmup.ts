/**
 * A service's workload for the warm-up (`member/warmup.ts`). A standby gets no calls, and with tables
 * it runs no command, so it would otherwise compile all of that during a takeover. The calls go to a
 * small service of our own: no handler of the application runs.
 */

import type { PlainApp } from '../api/options.js'
import { type Dial, LocalLink } from '../calls/link.js'
import { ServiceClient } from '../client/client.js'
import {
  type CreateSimulation,
  Simulation,
  type WarmupWorkload,
} from '../member/warmup-simulation.js'
import { openRowStore } from '../native/row-store.js'
import type { ClockPort } from '../ports/clock.js'
import type { RowStore } from '../ports/rows.js'
import type { UntimedEvent } from '../ports/runtime.js'
import type { SimMember } from '../sim/member.js'
import { type MemberId, millis } from '../util/branded.js'
import { appOf } from './app.js'
import { defineService, table } from './define.js'
import { type AnyService, type ParsedService, parseService } from './definition.js'
import { Gateway } from './gateway/gateway.js'
import { serviceMemberOf } from './gateway/simulated-member.js'
import type { ServiceState } from './replicated/handlers.js'

type State = ServiceState<unknown>

interface Row {
  readonly group: string
  readonly count: number
  readonly share: number
}

/** One start of a member. */
interface Site {
  readonly member: SimMember<State>
  readonly gateway: Gateway
  readonly links: LocalLink[]
}

const name = 'warm-up'
const keyCount = 16
const largestBurst = 5
const latencyMs = millis(0.05)
const sizes = { inputBytes: 4_096, queueBytes: 65_536, maxClients: 4 }
const output = Uint8Array.of(1)
const deliver = () => Promise.resolve()

const withTables = defineService({
  tables: { rows: table<Row, string>({ indexes: { group: ['group'] } }) },
  commands: {
    write({ rows }, { key, row }: { key: string; row: Row }, ctx) {
      if (!rows.has(key)) ctx.send(output)
      rows.set(key, row)
      return rows.update(key, (found) => ({ ...found, count: found.count + 1 })).count
    },
  },
  queries: { read: ({ rows }, key: string) => rows.get(key) },
  deliver,
})

const withState = defineService({
  init: () => new Map<string, Row>(),
  commands: {
    write(rows, { key, row }: { key: string; row: Row }, ctx) {
      if (!rows.has(key)) ctx.send(output)
      return rows.set(key, row).size
    },
  },
  queries: { read: (rows, key: string) => rows.get(key) },
  deliver,
})

export function simulateLike({ tables }: Pick<ParsedService<never>, 'tables'>): CreateSimulation {
  return (host) => new Simulation(host, (clock) => new ServiceWorkload(clock, tables !== undefined))
}

export class ServiceWorkload implements WarmupWorkload<State> {
  /** V8 needs some dozens of calls before it gives a function faster code. */
  readonly burstsPerPhase = 20
  readonly #clock: ClockPort
  readonly #service: ParsedService<unknown>
  readonly #sites = new Map<MemberId, Site>()
  readonly #stores: RowStore[] = []
  #client: ServiceClient | undefined
  #lastId = 0
  #bursts = 0
  #calls = 0
  /** Calls that were answered without an error. */
  answered = 0

  constructor(clock: ClockPort, hasTables: boolean) {
    this.#clock = clock
    // `parseService` tells the two kinds apart.
    this.#service = parseService((hasTables ? withTables : withState) as AnyService<unknown>)
  }

  appOf(member: SimMember<State>): PlainApp<State> {
    const service = this.#service
    const gateway = new Gateway(serviceMemberOf(member), {
      ...{ ...this.#common, ...sizes, service, clock: member.clock },
      credentials: { tokens: [] },
    })
    this.#sites.set(member.id, { member, gateway, links: [] })
    const openStore = () => {
      const store = openRowStore()
      this.#stores.push(store)
      return store
    }
    return appOf(service, gateway, { code: name, host: { openStore, memoryBytes: () => Infinity } })
  }

  onEvent({ id }: SimMember<State>, event: UntimedEvent): void {
    if (event.type !== 'role' && event.type !== 'mode') return
    this.#sites.get(id)?.gateway.onRoleChange(event.type === 'role' ? event : undefined)
  }

  onExit(id: MemberId): void {
    for (const link of this.#sites.get(id)?.links ?? []) link.close()
    this.#sites.delete(id)
  }

  send(): void {
    this.#client ??= new ServiceClient({
      ...{ ...this.#common, clock: this.#clock, token: '', timeoutMs: 10_000 },
      endpoints: (['a', 'b'] as const).map((id) => ({ name: id, dial: this.#dialer(id) })),
    })
    const size = 1 + (this.#bursts++ % largestBurst)
    for (let index = 0; index < size; index += 1) {
      const count = ++this.#calls
      const key = `row ${count % keyCount}`
      const row: Row = { group: `group ${count % 3}`, count, share: count / 7 }
      const reply =
        index === largestBurst - 1
          ? this.#client.query('read', key)
          : this.#client.call('write', { key, row })
      reply.then(this.#onAnswer, () => {})
    }
  }

  close(): void {
    this.#client?.destroy()
    for (const store of this.#stores) store.close()
  }

  readonly #onAnswer = (): void => {
    this.answered += 1
  }

  get #common() {
    return { createId: () => `${name} ${++this.#lastId}`, random: () => 0 }
  }

  #dialer(id: MemberId): Dial {
    const later = (run: () => void) => void this.#clock.setTimer(latencyMs, run)
    return (handler) => {
      const site = this.#sites.get(id)
      const near = new LocalLink((arrive) => later(() => site?.member.act(arrive)))
      const far = new LocalLink(later, near)
      near.handler = handler
      far.handler = site?.gateway.accept(far)
      if (site === undefined) far.close()
      else site.links.push(far)
      return near
    }
  }
}
