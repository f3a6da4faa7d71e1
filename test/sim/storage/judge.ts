/** Checks what `storage` promises (docs/STORAGE.md), from what sources and receivers can see. */

import type { Output } from '#lib/api/options.js'
import type { VirtualClock } from '#lib/sim/clock.js'
import { Findings, type Violation } from '../check/violation.js'

export interface State {
  count: number
  hash: number
  now: number
  timersSet: number
  timersFired: number
}

type Link = Pick<State, 'count' | 'hash'>

const keyOf = ({ count, hash }: Link) => `${count}:${hash}`

/** The interval, and the steps of the write that is running and of the next. */
const lossMsOf = (diskMs: number) => 100 + 40 * diskMs

export class Judge {
  isLossReported = false
  outputs = 0
  repeats = 0
  /** Cold starts that changed the history, and accepted inputs that they lost. */
  newHistories = 0
  lostInputs = 0
  readonly #findings: Findings
  readonly #clock: VirtualClock
  readonly #isAlways: boolean
  readonly #lossMs: number
  readonly #hasArbiter: boolean
  /** For each state that was ever computed: the one before, and the input that led to it. */
  readonly #links = new Map<string, { before: string; input: string | undefined }>()
  /** When each input was accepted. */
  readonly #accepted = new Map<string, number>()
  /** By history, channel and number. */
  readonly #firsts = new Map<string, Pick<Output, 'digest' | 'epoch' | 'isRepeat'>>()
  readonly #received = new Set<string>()
  /** Inputs accepted in these periods may be lost. */
  readonly #lossPeriods: { from: number; to: number }[] = []
  #history: string | undefined
  /** Until then, the members may be unable to tell that nothing is lost. */
  #isInDoubt = false

  constructor(
    clock: VirtualClock,
    { sync, diskMs, hasArbiter }: { sync: string; diskMs: number; hasArbiter: boolean },
  ) {
    this.#clock = clock
    this.#findings = new Findings(() => clock.now())
    this.#isAlways = sync === 'always'
    this.#lossMs = lossMsOf(diskMs)
    this.#hasArbiter = hasArbiter
  }

  get violations(): readonly Violation[] {
    return this.#findings.violations
  }

  get acceptedCount(): number {
    return this.#accepted.size
  }

  report(...args: Parameters<Findings['report']>): void {
    this.#findings.report(...args)
  }

  /** A process was killed or frozen, or a disk fails for `ms`. */
  onCrash(ms = 0): void {
    if (this.#isAlways) return
    this.#isInDoubt = true
    this.#lossPeriods.push({ from: this.#clock.now() - this.#lossMs, to: this.#clock.now() + ms })
  }

  /** A disk was wiped or damaged. With `losesAll`, nothing that was accepted so far is promised. */
  onDiskLost(losesAll: boolean): void {
    this.#isInDoubt = true
    if (losesAll) this.#lossPeriods.push({ from: 0, to: this.#clock.now() })
  }

  /** Both members have closed cleanly, after they were paired and had sound disks. */
  onCleanStop(): void {
    this.#isInDoubt = false
    this.#lossPeriods.length = 0
  }

  /** Returns the output of the frame. */
  processed(before: Link, after: Link, input: string | undefined): string {
    this.#links.set(keyOf(after), { before: keyOf(before), input })
    return keyOf(after)
  }

  accepted(input: string): void {
    if (!this.#accepted.has(input)) this.#accepted.set(input, this.#clock.now())
  }

  isAccepted(input: string): boolean {
    return this.#accepted.has(input)
  }

  began({ history, channel, number, digest, epoch, isRepeat }: Output): void {
    const key = `${history} ${channel} ${number}`
    const first = this.#firsts.get(key)
    this.outputs += 1
    if (first === undefined) return void this.#firsts.set(key, { digest, epoch, isRepeat })
    this.repeats += 1
    if (first.digest !== digest) this.report('S3', `output ${key} was reused for other bytes`)
    // As in `../check/outputs.ts`: a primary that the arbiter has replaced may still send what its
    // successor holds to be in doubt.
    const isLate = this.#hasArbiter && epoch < first.epoch && first.isRepeat
    if (!isRepeat && !isLate) this.report('S3', `output ${key} was resent without a repeat mark`)
  }

  received({ data }: Output): void {
    this.#received.add(Buffer.from(data).toString())
  }

  becamePrimary(state: Link, history: string): void {
    const held = new Set(this.#lineOf(state).map(({ input }) => input))
    const lost = [...this.#accepted].filter(([input]) => !held.has(input))
    const isNew = this.#history !== undefined && history !== this.#history
    for (const [input, at] of lost) {
      const isAllowed = this.#lossPeriods.some(({ from, to }) => from <= at && at <= to)
      if (!isAllowed) this.report('S2', `${input}, accepted at ${at.toFixed(1)} ms, is lost`)
      this.#accepted.delete(input)
    }
    if (lost.length > 0 && !(isNew && this.isLossReported)) {
      this.report('S2', `${lost.length} inputs are lost without a report and a new history`)
    }
    const isUsed = this.#accepted.size > 0
    if (isNew && isUsed && !this.#isInDoubt) this.report('S2', 'a new history began without cause')
    this.newHistories += Number(isNew)
    this.lostInputs += lost.length
    this.#history = history
    this.isLossReported = false
  }

  /** `states` are those of both members. */
  atEnd(states: readonly State[]): void {
    const [state, other] = states
    if (state === undefined || other === undefined || keyOf(state) !== keyOf(other)) {
      return this.report('S5', 'the members have different states')
    }
    if (state.timersFired !== state.timersSet) this.report('S5', 'a timer fired twice')
    const line = this.#lineOf(state)
    const inputs = line.flatMap(({ input }) => input ?? [])
    if (new Set(inputs).size < inputs.length) this.report('S2', 'an input was processed twice')
    if (inputs.length !== this.#accepted.size) {
      this.report(
        'S2',
        `${inputs.length} inputs were processed and ${this.#accepted.size} accepted`,
      )
    }
    const missing = line.find(({ key }) => !this.#received.has(key))
    if (missing) this.report('S4', `the output of frame ${missing.key} never arrived`)
  }

  /** The frames that led to `state`, last first. */
  #lineOf(state: Link): { key: string; input: string | undefined }[] {
    const line = []
    for (let key = keyOf(state); key !== '0:0'; ) {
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
