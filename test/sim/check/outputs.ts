/**
 * S1, S3 and S4, checked as each delivery starts. At the end, each channel must equal the output of
 * one uninterrupted process.
 *
 * Observes the outputs, the result of each `deliver` and the in-doubt lists of takeovers.
 */

import type { Output } from '#lib/api/options.js'
import type { TakeoverReport } from '#lib/ports/server.js'
import { channelName, countsOf, divergingChannel, oracle } from '../swarm/app.js'
import type { Inputs } from '../swarm/order.js'
import type { World } from '../world.js'
import type { Line } from './inputs.js'
import type { Findings } from './violation.js'

/** One number of one channel of one history. */
interface Numbered {
  readonly digest: number
  readonly epoch: number
  /** The newest attempt. */
  by: string
  atMs: number
  hasFailed: boolean
}

interface Channel {
  readonly name: string
  readonly numbers: Map<number, Numbered>
  /** The digests of the numbers that a replaced primary has sent before its successor. */
  readonly late: Map<number, number>
  highest: number
  /** First number of each epoch, as its envelopes say. */
  epoch: number
  firstOfEpoch: number
}

interface Repeat {
  readonly what: string
  readonly by: string
  readonly channel: string
  readonly number: number
}

const attemptKey = (by: string, { history, channel, number }: Output) =>
  `${by} ${history} ${channel} ${number}`

export class OutputCheck {
  readonly #findings: Findings
  readonly #world: World
  readonly #channels = new Map<string, Channel>()
  readonly #inDoubt = new Set<string>()
  /** The same, whoever takes over. */
  readonly #listed = new Set<string>()
  readonly #repeats: Repeat[] = []
  /** The late outputs of a replaced primary, and whether its last attempt at each has failed. */
  readonly #lateAttempts = new Map<string, boolean>()
  /** The histories that have had a primary. */
  readonly #histories = new Set<string>()
  /** Histories that may have begun: one, and one more for each time that all was lost. */
  allowed = 1
  /** Per history, the highest epoch that has started a delivery. */
  readonly #highestEpochs = new Map<string, number>()
  #coldStartAt = -1
  /** The epochs that began with an election. */
  readonly #elected = new Set<number>()
  count = 0
  /** Outputs begun once more, by whomever. */
  repeats = 0

  constructor(world: World) {
    this.#findings = world.findings
    this.#world = world
  }

  /** The incarnation `by` begins to deliver. */
  begun(by: string, output: Output): void {
    this.count += 1
    if (output.channel === divergingChannel) return
    const channel = this.#channel(output)
    const what = `${output.channel} ${output.number} of epoch ${output.epoch}`
    const highest = this.#highestEpochs.get(output.history) ?? 0
    if (output.epoch < highest && this.#isLate(channel, output)) {
      if (this.#lateAttempts.has(attemptKey(by, output)))
        this.#checkRepeat(output.digest, output, what)
      this.#lateAttempts.set(attemptKey(by, output), false)
      channel.late.set(output.number, output.digest)
      return
    }
    if (output.epoch < highest) {
      this.#findings.report('S1', `${what} was sent by ${by} after epoch ${highest} began`)
    }
    this.#highestEpochs.set(output.history, Math.max(highest, output.epoch))
    const before = channel.numbers.get(output.number)
    if (before === undefined) this.#first(channel, output, what)
    else this.#again(before, { by, output, what })
    this.#lateAttempts.delete(attemptKey(by, output))
    this.#checkFirstOfEpoch(channel, output, what)
    const { digest, number, epoch } = output
    channel.numbers.set(number, {
      digest,
      epoch,
      by,
      atMs: this.#world.clock.now(),
      hasFailed: false,
    })
    channel.highest = Math.max(channel.highest, number)
  }

  /**
   * A primary that is unaware of its replacement may send outputs that its successor also has: with
   * the same number and bytes, and listed as in doubt. After an election, `Judge` checks that it has them.
   */
  #isLate({ name, numbers }: Channel, { number, digest }: Output): boolean {
    const known = numbers.get(number)
    const isElected = this.#world.settings.copies === 2 && this.#coldStartAt >= 0
    const isListed = isElected || this.#listed.has(`${name} ${number}`)
    if (this.#world.arbiters.size === 0 || !isListed) return false
    return known === undefined || known.digest === digest
  }

  failed(by: string, output: Output): void {
    const { history, channel, number } = output
    const key = attemptKey(by, output)
    if (this.#lateAttempts.has(key)) this.#lateAttempts.set(key, true)
    const known = this.#channels.get(`${history} ${channel}`)?.numbers.get(number)
    if (known?.by === by) known.hasFailed = true
  }

  takenOver(by: string, { inDoubt, epoch }: TakeoverReport): void {
    const counts = new Map<string, number>()
    for (const { channel, number } of inDoubt) {
      this.#inDoubt.add(`${by} ${channel} ${number}`)
      this.#listed.add(`${channel} ${number}`)
      counts.set(channel, (counts.get(channel) ?? 0) + 1)
    }
    for (const [channel, count] of counts) {
      if (count <= this.#world.largest.inFlight) continue
      this.#findings.report('S3', `${by} lists ${count} of ${channel} in doubt in epoch ${epoch}`)
    }
  }

  /** A disk does not know the last deliveries, so any earlier output may be repeated, with a mark. */
  onColdStart(): void {
    this.#coldStartAt = this.#world.clock.now()
  }

  onElection(epoch: number): void {
    this.#elected.add(epoch)
  }

  /** PROTOCOL.md: "It marks all its pending outputs as repeats." */
  onForceInSync(): void {
    this.onColdStart()
  }

  /** Whether there has been a primary. */
  get hasBegun(): boolean {
    return this.#histories.size > 0
  }

  /** Whether `history` is the one with which the run began. */
  isFirst(history: string): boolean {
    const [first] = this.#histories
    return first === history
  }

  /** `line` is the final primary's history, and `streams` the deduplicated outputs. */
  atEnd(
    { history, log }: Line,
    inputs: Inputs,
    streams: ReadonlyMap<string, readonly Uint8Array[]>,
  ): void {
    this.checkRepeats()
    const wanted = oracle(log, inputs)
    for (const [index, outputs] of wanted.entries()) {
      const name = channelName(index)
      this.#compare(name, outputs ?? [], streams.get(`${history} ${name}`) ?? [])
    }
  }

  /**
   * Checks that `line`, the history of a new primary or of one with undelivered outputs, contains
   * every output started so far under the same number.
   */
  isHeldBy({ history, log }: Line, inputs: Inputs, by: string): void {
    const counts = countsOf(log, inputs)
    for (const [index, count] of counts.entries()) {
      const channel = this.#channels.get(`${history} ${channelName(index)}`)
      if (channel === undefined || channel.highest <= count) continue
      const text = `output ${channel.highest} of ${channel.name} was sent, but ${by} has only ${count}`
      this.#findings.report('S1', text)
    }
  }

  /** A member becomes primary in `history`. */
  becamePrimary(history: string, by: string): void {
    if (this.#histories.has(history)) return
    this.#histories.add(history)
    if (this.#histories.size <= this.allowed) return
    this.#findings.report('S1', `${by} started a new history`)
  }

  #channel({ history, channel: name, epoch, firstOfEpoch }: Output): Channel {
    const key = `${history} ${name}`
    const known = this.#channels.get(key)
    if (known) return known
    const channel = { name, numbers: new Map(), late: new Map(), highest: 0, epoch, firstOfEpoch }
    this.#channels.set(key, channel)
    return channel
  }

  #first(channel: Channel, output: Output, what: string): void {
    const { number } = output
    const late = channel.late.get(number)
    if (late !== undefined) this.#checkRepeat(late, output, what)
    if (number !== channel.highest + 1) {
      this.#findings.report('S4', `${what} was sent directly after ${channel.highest}`)
    }
  }

  #again(
    before: Numbered,
    { by, output, what }: { readonly by: string; readonly output: Output; readonly what: string },
  ): void {
    this.repeats += 1
    this.#checkRepeat(before.digest, output, what)
    // Its own attempt has failed, or has not settled in time; any other must have been listed.
    const { clock, settings } = this.#world
    // A host's clock may run slightly fast.
    const isOver = before.hasFailed || clock.now() - before.atMs >= 0.99 * settings.deliverTimeoutMs
    if ((before.by === by && isOver) || before.atMs < this.#coldStartAt) return
    if (before.by !== by && this.#isBeforeElected(before, output)) return
    if (this.#lateAttempts.get(attemptKey(by, output))) return
    this.#repeats.push({ what, by, channel: output.channel, number: output.number })
  }

  /** As in `#isLate`, but the replaced primary has sent it before its successor's first output. */
  #isBeforeElected(sent: Numbered, { epoch }: Output): boolean {
    // TWO-COPIES.md: "Both may deliver the outputs and run the effects of calls that were answered before."
    return sent.epoch < epoch && this.#elected.has(epoch)
  }

  #checkRepeat(digest: number, output: Output, what: string): void {
    if (!output.isRepeat) this.#findings.report('S3', `${what} was resent without a repeat mark`)
    if (digest !== output.digest)
      this.#findings.report('S3', `${what} was resent with different bytes`)
  }

  /**
   * An epoch starts at the first number not known to be sent, which is at most `inFlight` below the
   * highest one started before.
   */
  #checkFirstOfEpoch(channel: Channel, output: Output, what: string): void {
    const { epoch, firstOfEpoch, number } = output
    if (epoch > channel.epoch) {
      const beyond = channel.numbers.get(firstOfEpoch + this.#world.largest.inFlight)
      if (
        beyond !== undefined &&
        beyond.atMs >= this.#coldStartAt &&
        !this.#isBeforeElected(beyond, output)
      ) {
        const text = `${what} has firstOfEpoch ${firstOfEpoch}, after ${channel.highest}`
        this.#findings.report('S3', text)
      }
      channel.epoch = epoch
      channel.firstOfEpoch = firstOfEpoch
    }
    const isOther = epoch === channel.epoch && firstOfEpoch !== channel.firstOfEpoch
    if (isOther || firstOfEpoch > number) {
      this.#findings.report('S3', `${what} has firstOfEpoch ${firstOfEpoch}`)
    }
  }

  /** Lists come after the repeats that they announce: compared at the end. */
  checkRepeats(): void {
    for (const { what, by, channel, number } of this.#repeats) {
      if (this.#inDoubt.has(`${by} ${channel} ${number}`)) continue
      this.#findings.report(
        'S3',
        `${what} was resent by ${by}, which had not listed it as in doubt`,
      )
    }
  }

  #compare(name: string, wanted: readonly Uint8Array[], got: readonly Uint8Array[]): void {
    const wrong = wanted.findIndex((data, at) => Buffer.compare(data, got[at] ?? data) !== 0)
    if (wrong >= 0) this.#findings.report('S3', `${name}: output ${wrong + 1} differs`)
    if (got.length === wanted.length) return
    this.#findings.report('S2', `${name}: ${got.length} outputs arrived, not ${wanted.length}`)
  }
}
