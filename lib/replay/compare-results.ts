/** Compares the results of a new version with the log or with a former version, and counts them. */

import { isLogged, type ResultKind } from '../server/replica/results.js'
import { Deque } from '../util/deque.js'
import { maxFrameResults } from '../wire/upgrade-messages.js'
import { alignDigests } from './align-digests.js'
import {
  type Cause,
  isUnanswered,
  type ReplayedFrame,
  type ReplayedResult,
} from './frame-recorder.js'
import type { LoggedDigests } from './log-run.js'

/** Part of the JSON report. */
export interface ResultCount {
  readonly kind: ResultKind
  /** The command, query, topic, channel or error code. Empty if the log does not tell it. */
  readonly name: string
  compared: number
  differing: number
}

/** Part of the JSON report. Values are shortened text. */
export interface DifferingResult extends Pick<ResultCount, 'kind' | 'name'> {
  readonly frameNo: number
  /** Pair time, in ISO 8601. */
  readonly time: string
  readonly cause: Cause
  /** Null if the former version has no such result; undefined if only its digest is known. */
  readonly former: string | null | undefined
  /** Null if the new version has no such result. */
  readonly new: string | null
}

const maxExamples = 10
const maxExamplesPerName = 3
const maxShownLength = 200
/** How much is shown before the first character in which two long values differ. */
const contextLength = 40

export class ResultComparison {
  frames = 0
  comparedFrames = 0
  commands = 0
  queries = 0
  /** Frames in which the new version has failed, and the first such error. */
  readonly faults: { count: number; first: string } = { count: 0, first: '' }
  readonly examples: DifferingResult[] = []
  readonly #counts = new Map<string, ResultCount>()
  /** The frames whose digests have not been read. */
  readonly #pending = new Deque<ReplayedFrame>()

  /** Those with most differences first. */
  get counts(): readonly ResultCount[] {
    return [...this.#counts.values()].sort((one, other) => other.differing - one.differing)
  }

  /** Call with each frame of the new version. */
  count({ results }: ReplayedFrame): void {
    this.frames += 1
    for (const { kind, value } of results) {
      if (kind === 'command') this.commands += 1
      if (kind === 'query') this.queries += 1
      if (kind === 'fault' && this.faults.count++ === 0) this.faults.first = shorten(value)
    }
  }

  /** Keeps `frame` until `compareWithLog` gets its digests. */
  awaitDigests(frame: ReplayedFrame): void {
    this.#pending.push(frame)
  }

  compareWithLog({ first, frames }: LoggedDigests): void {
    for (let frame = this.#pending.first; frame; frame = this.#pending.first) {
      if (frame.position >= first + frames.length) return
      this.#pending.shift()
      const logged = frames[frame.position - first]
      if (logged) this.#compareDigests(frame, logged)
    }
  }

  #compareDigests(frame: ReplayedFrame, logged: readonly number[]): void {
    this.comparedFrames += 1
    const results = frame.results.filter(({ kind }) => isLogged(kind))
    for (const result of results.slice(0, maxFrameResults)) this.#countOf(result).compared += 1
    for (const { type, at } of alignDigests(results, logged)) {
      const result = results[at]
      if (result && type !== 'missing') {
        const former = type === 'added' ? null : undefined
        this.#addDifference(frame, result, { former, new: result.value })
        continue
      }
      const missing = { kind: 'event', name: '', cause: result?.cause ?? frame.input } as const
      this.#countOf(missing).compared += 1
      this.#addDifference(frame, missing, { former: undefined, new: null })
    }
  }

  compareVersions(versions: { readonly former: ReplayedFrame; readonly new: ReplayedFrame }): void {
    this.comparedFrames += 1
    const [before, after] = [byIdentity(versions.former), byIdentity(versions.new)]
    for (const [key, result] of new Map([...before, ...after])) {
      const [former, present] = [before.get(key), after.get(key)]
      if ([former, present].some((each) => each && isUnanswered(each))) continue
      this.#countOf(result).compared += 1
      if (former?.digest === present?.digest) continue
      const values = { former: former?.value ?? null, new: present?.value ?? null }
      this.#addDifference(versions.new, result, values)
    }
  }

  #countOf({ kind, name }: Pick<ResultCount, 'kind' | 'name'>): ResultCount {
    const key = `${kind} ${name}`
    const count = this.#counts.get(key) ?? { kind, name, compared: 0, differing: 0 }
    this.#counts.set(key, count)
    return count
  }

  #addDifference(
    { frameNo, stamp }: ReplayedFrame,
    { kind, name, cause }: Pick<ReplayedResult, 'kind' | 'name' | 'cause'>,
    { former, new: present }: Pick<DifferingResult, 'former' | 'new'>,
  ): void {
    const count = this.#countOf({ kind, name })
    count.differing += 1
    if (count.differing > maxExamplesPerName || this.examples.length >= maxExamples) return
    const from = former && present ? shownFrom([former, present]) : 0
    this.examples.push({
      frameNo,
      time: new Date(stamp).toISOString(),
      kind,
      name,
      cause: { ...cause, args: shorten(cause.args) },
      former: former && shorten(former, from),
      new: present && shorten(present, from),
    })
  }
}

/** Two versions' results correspond if they are the nth of one name from the same call. */
function byIdentity({ results }: ReplayedFrame): Map<string, ReplayedResult> {
  const seen = new Map<string, number>()
  return new Map(
    results.map((result) => {
      const key = `${result.call} ${result.kind} ${result.name}`
      const nth = seen.get(key) ?? 0
      seen.set(key, nth + 1)
      return [`${nth} ${key}`, result]
    }),
  )
}

function shownFrom([one, other]: readonly [string, string]): number {
  let at = 0
  while (at < one.length && one[at] === other[at]) at += 1
  const isOutOfView = at > maxShownLength - contextLength && one !== other
  return isOutOfView && Math.max(one.length, other.length) > maxShownLength ? at - contextLength : 0
}

function shorten(text: string, from = 0): string {
  const end = from + maxShownLength
  return `${from > 0 ? '…' : ''}${text.slice(from, end)}${end < text.length ? '…' : ''}`
}
