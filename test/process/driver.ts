/**
 * The environment of a pair of member processes: starts them, feeds both the same inputs, and
 * confirms their outputs by number as a receiver does.
 *
 * It keeps every event in order, for assertions and for the message of a failed wait. Inputs that
 * no member has accepted are offered again to a process that starts later.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { Output } from 'hotpair'
import { createReceiver, type Verdict } from 'hotpair/receiver'
import type { Test } from 'tap'
import { deadlineMs, type Ports, portsOfPair } from '../member/support.js'
import {
  type Delays,
  type Order,
  poison,
  type Report,
  step,
  type Told,
} from './programs/messages.js'

/** What a member's process runs. */
export const program = fileURLToPath(new URL('./programs/member.js', import.meta.url))

/** The window of these tests: the library's default. */
export const windowMs = 500

type EventOf<Name extends Told['type']> = Extract<Told, { type: Name }>

/** One output as it arrived, with the receiver's verdict on it. */
export interface Arrival {
  readonly at: number
  /** When the member called `deliver`. */
  readonly begunAt: number
  readonly pid: number
  readonly output: Output
  readonly verdict: Verdict
}

/** One member process. */
export class Party {
  readonly member: 'a' | 'b'
  readonly child: ChildProcess
  readonly told: Told[] = []
  readonly ended: Promise<string>
  readonly errors: string[] = []
  /** The reply to the last `delays` request. */
  delays: Delays | undefined
  /** How many blocks have begun. */
  blocks = 0
  isClosed = false

  constructor(member: 'a' | 'b', child: ChildProcess) {
    this.member = member
    this.child = child
    child.stderr?.setEncoding('utf8').on('data', (text: string) => this.errors.push(text))
    this.ended = new Promise((resolve) => {
      child.once('exit', (code, signal) => resolve(signal ?? `code ${code}`))
    })
  }

  get pid(): number {
    return this.child.pid ?? 0
  }

  get isAlive(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null
  }

  get role(): string {
    return this.last('role')?.role ?? 'starting'
  }

  /** The last reported mode. Only a primary has one. */
  get mode(): string | undefined {
    return this.role === 'primary' ? this.last('mode')?.mode : undefined
  }

  last<Name extends Told['type']>(type: Name): EventOf<Name> | undefined {
    return this.all(type).at(-1)
  }

  all<Name extends Told['type']>(type: Name): EventOf<Name>[] {
    return this.told.filter((event): event is EventOf<Name> => event.type === type)
  }

  send(order: Order): void {
    if (this.child.connected) this.child.send(order, () => {})
  }
}

export class Outside {
  readonly arrivals: Arrival[] = []
  readonly #receiver = createReceiver()
  readonly #options: Readonly<Record<string, unknown>>
  readonly #env: NodeJS.ProcessEnv
  readonly #parties: Party[] = []
  /** Inputs that nobody has accepted yet, by source and seq. */
  readonly #given = new Map<string, { readonly source: string; readonly seq: number }>()
  readonly #lastSeq = new Map<string, number>()
  /** The outputs that one uninterrupted process would have sent. */
  readonly expected: string[] = []
  #sum = { seen: 0, total: 0 }
  #wake: () => void = () => {}

  /** Control and data ports, of a and of b. */
  readonly ports: readonly number[]

  private constructor(
    options: Readonly<Record<string, unknown>>,
    { a, b }: Ports,
    env: NodeJS.ProcessEnv,
  ) {
    this.#options = options
    this.#env = env
    this.ports = [a, a + 1, b, b + 1]
  }

  /** `env` is added to the members' environment. */
  static async open(
    t: Test,
    changes: Readonly<Record<string, unknown>> = {},
    env: NodeJS.ProcessEnv = {},
  ): Promise<Outside> {
    const ports = await portsOfPair()
    const { a, b } = ports
    const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
    const options = { pair: 'outside', members, arbiter: 'none', ...changes }
    const outside = new Outside(options, ports, env)
    t.teardown(() => outside.end())
    return outside
  }

  /** `run`: another build of the member's program. */
  start(member: 'a' | 'b', run: string = program): Party {
    const options = JSON.stringify({ ...this.#options, member })
    const child = fork(run, [options], {
      serialization: 'advanced',
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
      env: { ...process.env, NODE_OPTIONS: '', ...this.#env },
    })
    const party = new Party(member, child)
    this.#parties.push(party)
    child.on('message', (report: Report) => this.#hear(party, report))
    child.once('exit', () => this.#wake())
    for (const id of this.#given.values()) party.send({ type: 'input', ...id })
    return party
  }

  /** Starts both members, with a as primary. */
  async startPair(): Promise<{ primary: Party; standby: Party }> {
    const primary = this.start('a')
    await this.until(() => primary.role === 'primary', 'member a is primary')
    const standby = this.start('b')
    await this.untilPaired(primary, standby)
    return { primary, standby }
  }

  async untilPaired(primary: Party, standby: Party): Promise<void> {
    await this.until(
      () => primary.mode === 'paired' && standby.role === 'standby',
      `${primary.member} is primary and ${standby.member} is its standby`,
    )
  }

  /**
   * Offers `count` inputs to every running process. A poison input is expected to be skipped, and
   * so to produce no output.
   */
  feed(count: number, source = 'source'): void {
    for (let more = 0; more < count; more += 1) {
      const seq = (this.#lastSeq.get(source) ?? 0) + 1
      this.#lastSeq.set(source, seq)
      this.#given.set(`${source} ${seq}`, { source, seq })
      const said = source === poison ? undefined : step(this.#sum, source, seq)
      if (said !== undefined) this.expected.push(said)
      for (const party of this.#living) party.send({ type: 'input', source, seq })
    }
  }

  /**
   * Blocks an event loop, and waits until the block has begun. Until then a standby can still
   * acknowledge later inputs, because they reach it on another socket than the order.
   */
  async block(party: Party, milliseconds: number): Promise<void> {
    const { blocks } = party
    party.send({ type: 'block', milliseconds })
    await this.until(() => party.blocks > blocks, `${party.member} blocks`)
  }

  /** Feeds, and waits until every output that is expected so far has been handed on. */
  async feedThrough(count: number): Promise<void> {
    this.feed(count)
    await this.untilAll()
  }

  async untilAll(): Promise<void> {
    await this.until(() => this.handedOn.length >= this.expected.length, 'all outputs arrive')
  }

  /** The outputs that the receiver passed on, in order. */
  get handedOn(): string[] {
    return this.arrivals
      .filter(({ verdict }) => verdict.type === 'new')
      .map(({ output }) => Buffer.from(output.data).toString())
  }

  /** Receiver verdicts that must never occur. A gap is harmless, because the output is resent. */
  get offences(): string[] {
    return this.arrivals
      .filter(({ verdict }) => verdict.type === 'fork')
      .map(({ output, verdict }) => `${verdict.type} ${output.channel} ${output.number}`)
  }

  /** Starts over for a new history, whose state is empty. */
  forgetState(): void {
    this.#given.clear()
    this.#lastSeq.clear()
    this.expected.length = 0
    this.arrivals.length = 0
    this.#sum = { seen: 0, total: 0 }
  }

  async until(holds: () => boolean, what: string): Promise<void> {
    let isLate = false
    const late = setTimeout(() => {
      isLate = true
      this.#wake()
    }, deadlineMs)
    while (!holds()) {
      if (isLate) throw new Error(`not within ${deadlineMs} ms: ${what}; ${this.#lastWords()}`)
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    clearTimeout(late)
  }

  /** Ends every process at once. */
  async end(): Promise<void> {
    for (const { child } of this.#living) child.kill('SIGKILL')
    await Promise.all(this.#parties.map(({ ended }) => ended))
  }

  get #living(): Party[] {
    return this.#parties.filter(({ isAlive }) => isAlive)
  }

  #hear(party: Party, report: Report): void {
    switch (report.type) {
      case 'event':
        party.told.push(report.event)
        break
      case 'output':
        this.#receive(party, report)
        break
      case 'accepted':
        this.#given.delete(`${report.source} ${report.seq}`)
        break
      case 'refused':
        break
      case 'delays':
        party.delays = report
        break
      case 'blocked':
        party.blocks += 1
        break
      case 'closed':
        party.isClosed = true
    }
    this.#wake()
  }

  #receive(party: Party, { output, attempt, begunAt }: Extract<Report, { type: 'output' }>): void {
    const verdict = this.#receiver.take(output)
    this.arrivals.push({ at: Date.now(), begunAt, pid: party.pid, output, verdict })
    const isTaken = verdict.type === 'new' || verdict.type === 'known'
    if (isTaken) party.send({ type: 'confirmed', attempt })
  }

  #lastWords(): string {
    const parties = this.#parties.map((party) => {
      const life = party.isAlive ? party.role : 'dead'
      return `${party.member} (${life}): ${JSON.stringify(party.told.slice(-3))}${party.errors}`
    })
    return `${this.handedOn.length} of ${this.expected.length} outputs; ${parties.join('; ')}`
  }
}
