/**
 * Digests of what the current frame tells the outside (docs/PROTOCOL.md#comparing-results). They show whether other
 * code, on the peer or in a replay, gives the answers that clients were given.
 *
 * A frame's *logged results* are always recorded: a service's replies to commands, its events, the external
 * calls that it starts (`effect`), and what their `done` returns. The results of queries, outputs and
 * faults are recorded only while they are compared with the peer's.
 *
 * Logs hold their digests, so the hash function must not change.
 */

import { nameOfCall } from '../../api/program.js'
import { maxFrameResults } from '../../wire/upgrade-messages.js'

/** An odd multiplier derived from the golden ratio, which spreads a word over the upper bits. */
const factor = 0x9e37_79b1

/** What a digest stands for. */
export type ResultKind = 'command' | 'query' | 'event' | 'output' | 'fault' | 'effect' | 'done'

export function isLogged(kind: ResultKind): boolean {
  return kind === 'command' || kind === 'event' || kind === 'effect' || kind === 'done'
}

export interface Result {
  readonly kind: ResultKind
  /** The command, query, effect, topic, channel or error code. */
  readonly name: string
  readonly digest: number
}

const noDigests: readonly number[] = []

export class Results {
  /** Whether more than the logged results is recorded. */
  recordsAll = false
  /** Covers the logged results of all frames since `restart`. */
  total = 0
  /** Gives `hotpair replay` the value behind each digest. It is called inside frames. */
  onAdd: ((result: Result, value: string | Uint8Array) => void) | undefined
  #peerNames: ReadonlySet<string> | undefined
  /** The logged results, by field. The kinds and names have stale entries at their end. */
  #digests: number[] | undefined
  readonly #kinds: ResultKind[] = []
  readonly #names: string[] = []
  #others: Result[] = []

  /** A copy, which only a difference or a replay needs. */
  get logged(): readonly Result[] {
    return (this.#digests ?? noDigests).map((digest, at) => ({
      kind: this.#kinds[at] ?? 'command',
      name: this.#names[at] ?? '',
      digest,
    }))
  }

  /** The logged results, then everything else. */
  get all(): readonly Result[] {
    return [...this.logged, ...this.#others]
  }

  /** `digestsOf(logged)`. The log and the link share the array, which later frames do not change. */
  get loggedDigests(): readonly number[] {
    const digests = this.#digests ?? noDigests
    return digests.length <= maxFrameResults ? digests : digestsOf(this.logged)
  }

  get allDigests(): readonly number[] {
    return this.#others.length === 0 ? this.loggedDigests : digestsOf(this.all)
  }

  /** Sets the name of each command of this frame to `frameNo`. */
  noteCommands(frames: Map<string, number>, frameNo: number): void {
    let previous = ''
    for (let at = 0; at < (this.#digests?.length ?? 0); at += 1) {
      const name = this.#names[at] ?? ''
      if (this.#kinds[at] !== 'command' || name === previous) continue
      frames.set(name, frameNo)
      previous = name
    }
  }

  /** Call on both members after the same frame, where a replication stream begins. */
  restart(recordsAll: boolean, peerNames?: ReadonlySet<string>): void {
    this.recordsAll = recordsAll
    this.#peerNames = peerNames
    this.total = 0
  }

  /** A query that only one member has changes nothing, so it need not end the sync. */
  comparesQuery(name: string): boolean {
    return this.recordsAll && this.#peerNames?.has(nameOfCall('query', name)) === true
  }

  beginFrame(): void {
    this.#digests = undefined
    if (this.#others.length > 0) this.#others = []
  }

  /** The name of a command or query is not part of the digest, because it may be renamed. */
  add(kind: ResultKind, name: string, value: string | Uint8Array): void {
    const isInLog = isLogged(kind)
    if (!isInLog && !this.recordsAll) return
    const isCall = kind === 'command' || kind === 'query'
    const seed = isCall ? 0 : hashText(1, name)
    const digest = typeof value === 'string' ? hashText(seed, value) : hashBytes(seed, value)
    this.onAdd?.({ kind, name, digest }, value)
    if (!isInLog) return void this.#others.push({ kind, name, digest })
    this.total = mix(this.total, digest)
    if (this.#digests) this.#digests.push(digest)
    else this.#digests = [digest]
    this.#kinds[this.#digests.length - 1] = kind
    this.#names[this.#digests.length - 1] = name
  }
}

/** The digests of `results`. The last one stands for all that exceed `maxFrameResults`. */
export function digestsOf(results: readonly Result[]): number[] {
  const digests = results.map(({ digest }) => digest)
  if (digests.length <= maxFrameResults) return digests
  const rest = digests.splice(maxFrameResults - 1)
  return [...digests, rest.reduce(mix, 0)]
}

/** Names the first of `own` that does not have the digest in `other`; undefined if all have. */
export function findDifference(
  own: readonly Result[],
  other: readonly number[],
): string | undefined {
  const digests = digestsOf(own)
  const at = digests.findIndex((digest, index) => digest !== other[index])
  if (at < 0 && digests.length === other.length) return undefined
  const result = own[at]
  if (result?.kind === 'command' || result?.kind === 'query') {
    return `the reply to ${result.kind} ${JSON.stringify(result.name)}`
  }
  const earlier = result && isLogged(result.kind) ? own.slice(0, at) : own
  const call = earlier.findLast(({ kind }) => kind === 'command')
  const origin = call === undefined ? '' : ` after command ${JSON.stringify(call.name)}`
  return (result ? describeResult(result) : 'the number of events, effects or outputs') + origin
}

function describeResult({ kind, name }: Result): string {
  if (kind === 'effect') return `the start of effect ${JSON.stringify(name)}`
  if (kind === 'done') return `the result of done() of effect ${JSON.stringify(name)}`
  if (kind === 'fault') return `the failure ${name}`
  return `an ${kind} on ${kind === 'event' ? 'topic' : 'channel'} ${JSON.stringify(name)}`
}

function mix(digest: number, word: number): number {
  return Math.imul(((digest << 5) | (digest >>> 27)) ^ word, factor) >>> 0
}

function hashText(seed: number, text: string): number {
  let digest = mix(seed, text.length)
  for (let at = 0; at < text.length; at += 1) digest = mix(digest, text.charCodeAt(at))
  return digest
}

function hashBytes(seed: number, bytes: Uint8Array): number {
  let digest = mix(seed, bytes.length)
  for (let at = 0; at < bytes.length; at += 1) digest = mix(digest, bytes[at] ?? 0)
  return digest
}
