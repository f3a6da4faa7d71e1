/**
 * The source and receiver of two `programs/member.ts` processes: feeds both the same inputs, and
 * confirms their outputs by number as a receiver does.
 *
 * It keeps every event in order, for assertions and for the report of a failed test. Inputs that
 * no member has accepted are offered again to a process that starts later.
 */

import type { ChildProcess } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { fileURLToPath } from 'node:url'
import type { Output } from 'hotpair'
import { createReceiver, type Verdict } from 'hotpair/receiver'
import type { Test } from 'tap'
import { optionsOf, type Ports, portsOfPair, textOf } from '../member/support.js'
import { failOnBrokenInvariant, type Running, startProcess } from '../support/processes.js'
import { soon } from '../support/timing.js'
import {
  type Delays,
  type Order,
  poison,
  type Report,
  type ReportedEvent,
  step,
} from './programs/messages.js'

/** What a member's process runs. */
export const program = fileURLToPath(new URL('./programs/member.js', import.meta.url))

type EventOf<Name extends ReportedEvent['type']> = Extract<ReportedEvent, { type: Name }>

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
export class MemberProcess {
  readonly member: 'a' | 'b'
  readonly child: ChildProcess
  readonly events: ReportedEvent[] = []
  readonly ended: Promise<string>
  readonly running: Running
  /** The reply to the last `delays` request. */
  delays: Delays | undefined
  /** How many blocks have begun. */
  blocks = 0
  isClosed = false

  constructor(member: 'a' | 'b', running: Running) {
    this.member = member
    this.running = running
    this.child = running.child
    this.ended = new Promise((resolve) => {
      this.child.once('exit', (code, signal) => resolve(signal ?? `code ${code}`))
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

  get epoch(): number {
    return Math.max(...this.events.map((event) => ('epoch' in event ? event.epoch : 0)))
  }

  /** The last reported mode. Only a primary has one. */
  get mode(): string | undefined {
    return this.role === 'primary' ? this.last('mode')?.mode : undefined
  }

  last<Name extends ReportedEvent['type']>(type: Name): EventOf<Name> | undefined {
    return this.all(type).at(-1)
  }

  all<Name extends ReportedEvent['type']>(type: Name): EventOf<Name>[] {
    return this.events.filter((event): event is EventOf<Name> => event.type === type)
  }

  send(order: Order): void {
    if (this.child.connected) this.child.send(order, () => {})
  }
}

export class Driver {
  readonly arrivals: Arrival[] = []
  /** The outputs that the receiver passed on, in order. */
  readonly delivered: string[] = []
  readonly #receiver = createReceiver()
  readonly #options: Readonly<Record<string, unknown>>
  readonly #t: Test
  readonly #env: NodeJS.ProcessEnv
  readonly #nodes: MemberProcess[] = []
  /** Inputs that nobody has accepted yet, by source and seq. */
  readonly #given = new Map<string, { readonly source: string; readonly seq: number }>()
  readonly #lastSeq = new Map<string, number>()
  /** The outputs that one uninterrupted process would have sent. */
  readonly expected: string[] = []
  #sum = { seen: 0, total: 0 }
  readonly #reports = new EventEmitter()

  /** Control and data ports, of a and of b. */
  readonly ports: readonly number[]

  private constructor(t: Test, { a, b }: Ports, changes: object, env: NodeJS.ProcessEnv) {
    this.#t = t
    this.#options = optionsOf('a', { a, b }, undefined, changes)
    this.#env = env
    this.ports = [a, a + 1, b, b + 1]
  }

  /** `env` is added to the members' environment. */
  static async open(t: Test, changes: object = {}, env: NodeJS.ProcessEnv = {}): Promise<Driver> {
    return new Driver(t, await portsOfPair(), changes, env)
  }

  /** `run`: another build of the member's program. */
  start(member: 'a' | 'b', run: string = program): MemberProcess {
    const options = JSON.stringify({ ...this.#options, member })
    const running = startProcess(this.#t, [process.execPath, run, options], {
      serialization: 'advanced',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      env: { ...process.env, NODE_OPTIONS: '', ...this.#env },
    })
    const { child } = running
    const node = new MemberProcess(member, running)
    this.#nodes.push(node)
    child.on('message', (report: Report) => this.#hear(node, report))
    child.once('exit', () => this.#reports.emit('report'))
    for (const id of this.#given.values()) node.send({ type: 'input', ...id })
    return node
  }

  /** Starts a as primary, without waiting for its start window. */
  async startFirst(run?: string): Promise<MemberProcess> {
    const node = this.start('a', run)
    node.send({ type: 'force' })
    await this.until(() => node.role === 'primary', 'member a is primary')
    return node
  }

  async startPair(): Promise<{ primary: MemberProcess; standby: MemberProcess }> {
    const primary = await this.startFirst()
    const standby = this.start('b')
    await this.untilPaired(primary, standby)
    return { primary, standby }
  }

  async untilPaired(primary: MemberProcess, standby: MemberProcess): Promise<void> {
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
      for (const node of this.#living) node.send({ type: 'input', source, seq })
    }
  }

  /**
   * Blocks an event loop, and waits until the block has begun. Until then a standby can still
   * acknowledge later inputs, because they reach it on another socket than the order.
   */
  async block(node: MemberProcess, milliseconds: number): Promise<void> {
    const { blocks } = node
    node.send({ type: 'block', milliseconds })
    await this.until(() => node.blocks > blocks, `${node.member} blocks`)
  }

  /** Feeds, and waits until every output that is expected so far has been handed on. */
  async feedThrough(count: number): Promise<void> {
    this.feed(count)
    await this.untilAll()
  }

  async untilAll(): Promise<void> {
    await this.until(() => this.delivered.length >= this.expected.length, 'all outputs arrive')
  }

  /** Receiver verdicts that must never occur. A gap is harmless, because the output is resent. */
  get forks(): string[] {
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
    this.delivered.length = 0
    this.#sum = { seen: 0, total: 0 }
  }

  assertStreamIntact(): void {
    this.#t.same(this.delivered, this.expected, 'the stream is that of one uninterrupted process')
    this.#t.same(this.forks, [], 'no number was given twice')
  }

  /** Checks after each report, so that it also sees states that polling would miss. */
  until(holds: () => boolean, what: string): Promise<void> {
    const wait = async () => {
      while (!holds()) await once(this.#reports, 'report')
    }
    return soon(wait(), what)
  }

  /** Ends every process at once. */
  async end(): Promise<void> {
    for (const { child } of this.#living) child.kill('SIGKILL')
    await Promise.all(this.#nodes.map(({ ended }) => ended))
  }

  get #living(): MemberProcess[] {
    return this.#nodes.filter(({ isAlive }) => isAlive)
  }

  #hear(node: MemberProcess, report: Report): void {
    switch (report.type) {
      case 'event':
        node.events.push(report.event)
        failOnBrokenInvariant(this.#t, JSON.stringify(report.event))
        node.running.out += `${JSON.stringify(report.event)}\n`
        break
      case 'output':
        this.#receive(node, report)
        break
      case 'accepted':
        this.#given.delete(`${report.source} ${report.seq}`)
        break
      case 'refused':
        break
      case 'delays':
        node.delays = report
        break
      case 'blocked':
        node.blocks += 1
        break
      case 'closed':
        node.isClosed = true
    }
    this.#reports.emit('report')
  }

  #receive(
    node: MemberProcess,
    { output, attempt, begunAt }: Extract<Report, { type: 'output' }>,
  ): void {
    const verdict = this.#receiver.take(output)
    this.arrivals.push({ at: Date.now(), begunAt, pid: node.pid, output, verdict })
    if (verdict.type === 'new') this.delivered.push(textOf(output))
    const isTaken = verdict.type === 'new' || verdict.type === 'known'
    if (isTaken) node.send({ type: 'confirmed', attempt })
  }
}
