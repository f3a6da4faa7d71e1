/**
 * Digests of the live state, against which a replay is checked (docs/PROTOCOL.md#verifying-a-service). Results alone
 * would miss a handler that stores another value and gives the same reply.
 *
 * A follower logs frames before it processes them, so a slice can stand behind later frames in the
 * log. A recovery therefore collects the slices before it replays.
 */

import type { ClockPort, Timer } from '../ports/clock.js'
import { defaultSliceWork, fastSliceWork, type StatePass } from '../server/inspect/state-digests.js'
import type { Replica } from '../server/replica/replica.js'
import { millis } from '../util/branded.js'
import { maxPacketBytes } from '../wire/limits.js'
import { PacketWriter } from '../wire/packet.js'
import { decodeLoggedSlice, encodeLoggedSlice, type LoggedSlice } from '../wire/verification.js'
import type { StorageFolder } from './folder.js'
import type { FileBlock } from './read-blocks.js'

/** The rest after a slice as a multiple of its cost, so that the log's digests take 0.5 % of the time. */
const restFactor = 200
/** Unused time is saved up to this, so that a burst of calls is covered to its end. */
const maxSavedMs = 5_000
/** What a repeat costs in addition, which limits them to 4 KB of the log a second. */
const msPerRepeatNumber = 0.005
/** The least rest after a step that cannot be divided, such as the application's `snapshot`. */
const undividedRestMs = 1_000
/** After such a step of this length, or a failure, the log gets no digests for `failedRestMs`. */
const maxStepMs = 100
const failedRestMs = 3_600_000
const sliceRestMs = millis(1)

interface RecorderOptions {
  readonly clock: ClockPort
  readonly digestEvery: number
  readonly sliceWork: number | undefined
  /** Whether a replay of the log should lead to the replica's state. */
  isReplayable(): boolean
  append(bytes: Uint8Array): void
}

export class StateRecorder {
  readonly #replica: Replica<unknown>
  readonly #options: RecorderOptions
  readonly #writer = new PacketWriter(maxPacketBytes)
  #timer: Timer | undefined
  /** The position at which the last pass for the log began. */
  #loggedAt = -1
  #isSmall = true
  #dueAt = Number.NEGATIVE_INFINITY
  #nextPassAt = 0

  constructor(replica: Replica<unknown>, options: RecorderOptions) {
    this.#replica = replica
    this.#options = options
  }

  /** Begins a pass for the log, if there are new frames and time is left. Call it between frames. */
  log({ isCallWaiting }: { readonly isCallWaiting: boolean }): void {
    if (this.#options.digestEvery === 0) return
    const { frames, digests } = this.#replica
    if (this.#timer || frames === this.#loggedAt || (isCallWaiting && !this.#isSmall)) return
    if (this.#options.clock.now() < Math.max(this.#dueAt, this.#nextPassAt)) return
    this.#loggedAt = frames
    this.#logSlice(digests.createPass('data'))
  }

  /** Call when the state is replaced or the member closes. */
  cancel(): void {
    this.#timer?.clear()
    this.#timer = undefined
    this.#loggedAt = this.#replica.frames
  }

  #logSlice(pass: StatePass): void {
    const { clock, sliceWork = defaultSliceWork, isReplayable, append } = this.#options
    this.#timer = undefined
    if (!isReplayable() || pass.isStale) return
    const startedAt = clock.now()
    try {
      const result = pass.advance(sliceWork)
      append(encodeLoggedSlice(this.#writer, { ...result, position: this.#replica.frames }))
      const tookMs = clock.now() - startedAt
      const isUndivided = result.mostKeys > sliceWork
      // Any other slow slice met a garbage collection or a busy host.
      const costMs =
        (isUndivided ? tookMs : Math.min(1, tookMs)) + msPerRepeatNumber * result.repeats.length
      this.#dueAt = Math.max(this.#dueAt, startedAt - maxSavedMs) + restFactor * costMs
      this.#isSmall = result.isLast && result.slice.index === 0 && !isUndivided
      if (isUndivided)
        this.#nextPassAt = startedAt + (tookMs > maxStepMs ? failedRestMs : undividedRestMs)
      if (result.isLast) return
      const restMs = millis(Math.max(sliceRestMs, this.#dueAt - clock.now()))
      this.#timer = clock.setTimer(restMs, () => this.#logSlice(pass))
    } catch {
      // The check of the state reports a `snapshot` that throws.
      this.#nextPassAt = startedAt + failedRestMs
    }
  }

  /**
   * Makes a fast pass that begins once the replica has processed `frames` frames. Resolves with
   * undefined if the log stops leading to the replica.
   */
  record(frames: number, signal: AbortSignal): Promise<readonly LoggedSlice[] | undefined> {
    const { clock, digestEvery, sliceWork, isReplayable } = this.#options
    if (!this.#replica.digests.allowsPass(digestEvery)) return Promise.resolve([])
    const pass = this.#replica.digests.createPass('data')
    const slices: LoggedSlice[] = []
    let restingSince = clock.now()
    return new Promise((resolve, reject) => {
      const step = (): void => {
        if (signal.aborted) return reject(signal.reason)
        if (!isReplayable() || pass.isStale) return resolve(undefined)
        const position = this.#replica.frames
        const work = fastSliceWork(sliceWork, clock.now() - restingSince)
        try {
          if (position >= frames) slices.push({ ...pass.advance(work), position })
        } catch (error) {
          return reject(error)
        }
        restingSince = clock.now()
        if (slices.at(-1)?.isLast) resolve(slices)
        else clock.setTimer(sliceRestMs, step)
      }
      clock.defer(step)
    })
  }
}

/**
 * The slices of the last complete pass in the folder, and of an unfinished one after it. Earlier
 * passes could only find differences that have disappeared again.
 */
export async function findLoggedSlices(
  folder: Pick<StorageFolder, 'read' | 'readLastLogs'>,
): Promise<readonly LoggedSlice[]> {
  const recent = await slicesIn(folder.readLastLogs(2))
  return recent.some(({ isLast }) => isLast) ? recent : await slicesIn(folder.read())
}

async function slicesIn(blocks: AsyncIterable<FileBlock>): Promise<readonly LoggedSlice[]> {
  let complete: readonly LoggedSlice[] = []
  let current: LoggedSlice[] = []
  const add = (logged: LoggedSlice): void => {
    if (logged.slice.index === 0) current = []
    if (logged.slice.index !== current.length) return
    current.push(logged)
    if (logged.isLast) complete = current.splice(0)
  }
  try {
    for await (const { entries } of blocks) {
      for (const entry of entries) {
        const logged = entry.type === 'part' && decodeLoggedSlice(entry.bytes)
        if (logged) add(logged)
      }
    }
  } catch {
    // The replay reports the damage.
  }
  return [...complete, ...current]
}

/** Repeats the slices of a live state on one that is being rebuilt. */
export class StateVerifier {
  /** Describes the first difference. */
  difference: string | undefined
  readonly #replica: Replica<unknown>
  readonly #slices: readonly LoggedSlice[]
  #next = 0
  #pass: StatePass | undefined

  constructor(replica: Replica<unknown>, slices: readonly LoggedSlice[]) {
    this.#replica = replica
    this.#slices = slices
  }

  get isDone(): boolean {
    return this.#next === this.#slices.length
  }

  /** Call before each frame, and after the last. */
  verify(): void {
    const { frames, frameNo, digests } = this.#replica
    while (!this.isDone && this.difference === undefined) {
      const logged = this.#slices[this.#next]
      if (logged === undefined || logged.position > frames) return
      this.#next += 1
      // A pass that began before the snapshot cannot be repeated.
      if (logged.position < frames) this.#pass = undefined
      else if (logged.slice.index === 0) this.#pass = digests.createPass('data')
      if (this.#pass?.matches(logged) === false) {
        this.difference = `the state after frame ${frameNo} differs from the one that the member had`
      }
    }
  }
}
