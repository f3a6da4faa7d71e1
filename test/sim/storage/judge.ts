/** Checks what `storage` promises (docs/STORAGE.md), from what clients and receivers can see. */

import type { Output } from '#lib/api/options.js'
import type { TakeoverReport } from '#lib/ports/server.js'
import type { VirtualClock } from '#lib/sim/clock.js'
import type { MemberId } from '#lib/util/branded.js'
import type { Findings } from '../check/violation.js'
import type { World } from '../world.js'
import { type Acceptance, Excuses } from './excuses.js'

export interface State {
  count: number
  hash: number
  now: number
  timersSet: number
  timersFired: number
}

export type Link = Pick<State, 'count' | 'hash'>

/** A member that has just become primary. */
interface Promotion {
  readonly name: string
  readonly state: Link
  readonly history: string
  readonly cause: string
  /** Inputs that are in the state with another result than their answer. They count as lost. */
  readonly altered: readonly string[]
}

const keyOf = ({ count, hash }: Link) => `${count}:${hash}`

export class Judge {
  readonly excuses: Excuses
  /** The members that have whatever is accepted now. */
  holders: readonly MemberId[] = []
  #isLossReported = false
  /** Cold starts that changed the history, and accepted inputs that they lost. */
  newHistories = 0
  lostInputs = 0
  /** Those of them that only a lost disk explains. */
  lostWithDisk = 0
  /**
   * A disk or the arbiter has gone back in time, so a primary may lack accepted inputs without
   * knowing it. `CopyCheck` then decides whether they are lost.
   */
  maySetBack = false
  /** The promotions at which that has happened. */
  setbacks = 0
  onAccepted: (input: string, acceptance: Acceptance) => void = () => {}
  readonly #findings: Findings
  readonly #alarms: World['alarms']
  readonly #clock: VirtualClock
  /** For each state that was ever computed: the one before, the input that led to it, and when. */
  readonly #links = new Map<string, { before: string; input: string | undefined; at: number }>()
  /** When each unanswered input was first sent. */
  readonly #offered = new Map<string, number>()
  readonly #accepted = new Map<string, Acceptance>()
  /** Per history, the last link whose output has started. */
  readonly #lastSent = new Map<string, number>()
  /** Per replaced incarnation, the outputs that its successor listed as in doubt. */
  readonly #inDoubt = new Map<string, ReadonlySet<string>>()
  /** The series and number under which each output has started, by history and content. */
  readonly #identities = new Map<string, string>()
  /** With two copies, the frames with which the last elected primary began. */
  #elected: ReadonlySet<string> = new Set()
  #primary: string | undefined
  #history: string | undefined

  constructor(world: World) {
    this.#clock = world.clock
    this.#alarms = world.alarms
    this.#findings = world.findings
    this.excuses = new Excuses(world.clock, world.settings)
    world.on('takeover', (_, report) => this.#onTakeover(report))
    world.on('takeover', () => {
      // A member with another version cannot continue its peer's numbers.
      if (world.versions.a !== world.versions.b || world.settings.deploys) this.#identities.clear()
    })
    world.on('fault', (_, { code }) => {
      if (code === 'ERR_HOTPAIR_STORAGE_LOSS') this.#isLossReported = true
    })
  }

  get acceptedCount(): number {
    return this.#accepted.size
  }

  report(...args: Parameters<Findings['report']>): void {
    this.#findings.report(...args)
  }

  /** The members have been paired with working disks for some time, so both have everything. */
  onSound(): void {
    this.excuses.clear()
    this.#alarms.onSound()
    this.maySetBack = false
    for (const acceptance of this.#accepted.values()) acceptance.holders = this.holders
  }

  /** Returns the output of the frame. */
  processed(before: Link, after: Link, input: string | undefined): string {
    const key = keyOf(after)
    const at = this.computedAt(key) ?? this.#clock.now()
    this.#links.set(key, { before: keyOf(before), input, at })
    return key
  }

  /** When any member has first computed the frame. */
  computedAt(key: string): number | undefined {
    return this.#links.get(key)?.at
  }

  offered(input: string): void {
    if (!this.#offered.has(input)) this.#offered.set(input, this.#clock.now())
  }

  accepted(input: string): void {
    const [to, from = to] = [this.#clock.now(), this.#offered.get(input)]
    this.#offered.delete(input)
    const acceptance = { from, to, holders: this.holders }
    if (!this.#accepted.has(input)) this.#accepted.set(input, acceptance)
    this.onAccepted(input, acceptance)
  }

  isAccepted(input: string): boolean {
    return this.#accepted.has(input)
  }

  /** Runs before `becamePrimary`. */
  #onTakeover({ inDoubt }: TakeoverReport): void {
    const listed = inDoubt.map(({ channel, number }) => `${channel} ${number}`)
    if (this.#primary !== undefined) this.#inDoubt.set(this.#primary, new Set(listed))
  }

  sent({ history, data }: Output): void {
    const count = Number.parseInt(`${Buffer.from(data)}`, 10)
    this.#lastSent.set(history, Math.max(count, this.#lastSent.get(history) ?? 0))
  }

  /** A receiver recognizes a repeat only under the same series and number. */
  sentIn(pairHistory: string, { history, channel, number, data }: Output): void {
    const [key, identity] = [`${pairHistory} ${Buffer.from(data)}`, `${history} ${number}`]
    if ((this.#identities.get(key) ?? identity) !== identity)
      this.report('S3', `${channel} ${number} has been sent under another series or number`)
    this.#identities.set(key, identity)
  }

  /** TWO-COPIES.md: an elected primary lists nothing, and "sends every pending output as a repeat". */
  onElection(state: Link): void {
    this.#elected = this.framesOf(state)
  }

  sentByReplaced(by: string, { channel, number, data }: Output): void {
    if (this.#inDoubt.get(by)?.has(`${channel} ${number}`)) return
    if (this.#elected.has(`${Buffer.from(data)}`)) return
    this.report(
      'S1',
      `the replaced primary ${by} sent ${channel} ${number}, which was not in doubt`,
    )
  }

  /** One state must have led to the other. */
  compare(one: Link, other: Link, when: string): void {
    const [earlier, later] = one.count < other.count ? [one, other] : [other, one]
    let key = keyOf(later)
    for (let at = later.count; at > earlier.count; at -= 1) key = this.#links.get(key)?.before
    if (key !== keyOf(earlier)) this.report('S5', `${when}: the states differ at ${earlier.count}`)
  }

  /** Returns whether a new history has begun, or the state has been set back. */
  becamePrimary({ name, state, history, cause, altered }: Promotion): boolean {
    const held = new Set(this.inputsOf(state).filter((input) => !altered.includes(input)))
    // TABLES.md: "So hotpair keeps those". `atEnd` demands that its handler runs.
    if (state.keptMessage !== undefined) held.add(state.keptMessage)
    const lost = [...this.#accepted].filter(([input]) => !held.has(input))
    const isNew = this.#history !== undefined && history !== this.#history
    const isSetBack = this.maySetBack && lost.length > 0
    for (const [input] of isSetBack ? lost.splice(0) : []) this.#accepted.delete(input)
    for (const [input, acceptance] of lost) {
      const excuse = this.excuses.find(acceptance)
      const what = `${input}, accepted at ${acceptance.to.toFixed(1)} ms, is lost`
      if (excuse === undefined) this.report('S2', what)
      if (excuse === 'recorded-disk' && cause !== 'forced') {
        this.report('S2', `${what} without an operator, although a record shows the lost disk`)
      }
      this.lostWithDisk += Number(excuse === 'disk')
      this.#accepted.delete(input)
    }
    if (lost.length > 0 && !(isNew && this.#isLossReported)) {
      this.report('S2', `${lost.length} inputs are lost without a report and a new history`)
    }
    if (isNew && this.#accepted.size > 0 && !this.excuses.isInDoubt) {
      this.report('S2', 'a new history began without cause')
    }
    if (this.maySetBack) this.#forgetLaterOutputs(history, state)
    if (state.count < this.#lastSent.get(history)) this.report('S1', `${name} lacks a sent output`)
    this.newHistories += Number(isNew)
    this.lostInputs += lost.length
    this.#primary = name
    this.#history = history
    this.#isLossReported = false
    this.setbacks += Number(isSetBack)
    return isNew || isSetBack
  }

  /** A timer that an old copy lacks fires again. That is another frame, although its output is equal. */
  #forgetLaterOutputs(history: string, state: Link): void {
    this.#lastSent.delete(history)
    const frames = this.framesOf(state)
    for (const key of this.#identities.keys())
      if (!frames.has(key.split(' ')[1])) this.#identities.delete(key)
  }

  /** `states` are those of both members. With `mayFail`, a processed input may stay unanswered. */
  atEnd(
    states: readonly State[],
    mayFail: boolean,
    streams: ReadonlyMap<string, Uint8Array[]>,
  ): void {
    const [state, other] = states
    if (state === undefined || other === undefined || keyOf(state) !== keyOf(other)) {
      return this.report('S5', 'the members have different states')
    }
    if (state.timersFired !== state.timersSet) this.report('S5', 'a timer fired twice')
    const inputs = this.inputsOf(state)
    const held = new Set(inputs)
    if (held.size < inputs.length) this.report('S2', 'an input was processed twice')
    const lost = [...this.#accepted.keys()].find((input) => !held.has(input))
    if (lost !== undefined) this.report('S2', `${lost} was accepted and is lost`)
    if (!mayFail && inputs.length !== this.#accepted.size) {
      this.report(
        'S2',
        `${inputs.length} inputs were processed and ${this.#accepted.size} accepted`,
      )
    }
    const received = new Set([...streams.values()].flat().map((data) => `${Buffer.from(data)}`))
    const missing = this.#lineOf(state).find(({ key }) => !received.has(key))
    if (missing) this.report('S4', `the output of frame ${missing.key} never arrived`)
  }

  /** The inputs that led to `state`, in order. */
  inputsOf(state: Link): string[] {
    return this.#lineOf(state)
      .flatMap(({ input }) => input ?? [])
      .reverse()
  }

  /** The key of the last frame before `state` that has processed `input`. */
  frameOf(input: string, state: Link): string | undefined {
    let key = keyOf(state)
    while (this.#links.has(key) && this.#links.get(key).input !== input)
      key = this.#links.get(key).before
    return this.#links.has(key) ? key : undefined
  }

  /** The keys of the frames that led to `state`. */
  framesOf(state: Link): Set<string> {
    return new Set(this.#lineOf(state).map(({ key }) => key))
  }

  /** The frames that led to `state`, last first. */
  #lineOf(state: Link): { key: string; input: string | undefined }[] {
    const line = []
    for (let key = keyOf(state); key !== '0:0';) {
      const link = this.#links.get(key)
      if (link === undefined) {
        this.report('S5', `no frame has led to the state ${key}`)
        break
      }
      line.push({ key, input: link.input })
      key = link.before
    }
    return line
  }
}
