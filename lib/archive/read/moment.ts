/** Reads the state at one moment. It goes around damage if it can, or else names a moment that works. */

import { PairError } from '../../api/errors.js'
import type { FileBlock } from '../../storage/read-blocks.js'
import type { Generation } from '../catalog.js'
import { Damage } from '../format.js'
import { bytesOf, leastFramesOf, type Plan, planOf, timeOfNextFrame } from '../plan.js'
import type { Timeline } from '../timelines.js'
import { readPlan } from './blocks.js'
import { type Archive, chooseTimeline, describeSpan, isoTime, type Moment } from './choice.js'

/** Each takes a listing. */
const maxSuggestionsTried = 16

export interface ReadState<Result> {
  readonly result: Result
  readonly timeline: Timeline
  /** The damage that did not prevent it. */
  readonly damaged: readonly string[]
  /** That damage may hide calls which a slower clock has dated before the moment. */
  readonly mayLackCalls: boolean
}

/**
 * `read` is called again if it meets a damaged object that others can replace. Rejects with
 * `ERR_HOTPAIR_ARCHIVE_MOMENT`, `ERR_HOTPAIR_STORAGE_DAMAGED`, or as the store does.
 */
export async function readMoment<Result>(
  archive: Archive,
  moment: Moment,
  read: (blocks: AsyncIterable<FileBlock>, totalBytes: number) => Promise<Result>,
): Promise<ReadState<Result>> {
  const timeline = chooseTimeline(archive, moment)
  const search = new PlanSearch(archive, timeline)
  for (;;) {
    const plan = await search.find(moment.at)
    if (plan === undefined) throw await search.refusal(moment.at)
    const totalBytes = bytesOf([...plan.parts, ...plan.sections.flatMap(({ pieces }) => pieces)])
    try {
      const result = await read(readPlan(archive, plan), totalBytes)
      const damaged = [...archive.damaged, ...search.damaged.values()].map(({ message }) => message)
      return { result, timeline, damaged, mayLackCalls: search.isInDoubt(plan) }
    } catch (error) {
      if (!search.note(error)) throw error
    }
  }
}

class PlanSearch {
  readonly damaged = new Map<string, Damage>()
  readonly #archive: Archive
  readonly #timeline: Timeline
  /** The moments at which a plan may begin or cease to work. */
  readonly #edges: Set<number>
  /** A state with no more frames than these may lack the next one. */
  #doubtedFrames = -1

  constructor(archive: Archive, timeline: Timeline) {
    this.#archive = archive
    this.#timeline = timeline
    this.#edges = new Set(
      timeline.coverage.flatMap(({ from, to, generation }) => [
        from,
        to,
        generation.end.at,
        ...generation.snapshots.map(({ at }) => at),
      ]),
    )
  }

  /** Returns whether the damage is new. Rethrows any other error. */
  note(error: unknown): boolean {
    if (!(error instanceof Damage)) throw error
    if (this.damaged.has(error.key)) return false
    this.damaged.set(error.key, error)
    return true
  }

  async find(at: number | undefined): Promise<Plan | undefined> {
    const onBreak = (edge: number) => void this.#edges.add(edge)
    const request = { at: at ?? Number.POSITIVE_INFINITY, damaged: this.damaged, onBreak }
    for (const generation of at === undefined ? this.#latest() : await this.#complete(at)) {
      for (let isNew = true; isNew;) {
        try {
          return await planOf(this.#archive, generation, request)
        } catch (error) {
          isNew = this.note(error)
        }
      }
    }
    return undefined
  }

  /** None if a generation that cannot be read may be later. */
  #latest(): readonly Generation[] {
    const { generations, frames } = this.#timeline
    const latest = generations.filter(({ end }) => end.frames === frames).reverse()
    const epoch = latest[0]?.epochs.at(-1)?.epoch ?? 0
    const isInDoubt = this.#archive.damaged.some(({ key }) => Number.parseInt(key, 10) >= epoch)
    return isInDoubt ? [] : latest
  }

  /** A generation covers the time after its last frame too, which a slower clock may have given to more. */
  async #complete(at: number): Promise<readonly Generation[]> {
    const all = this.#covering(at)
    const idle = all.filter(({ end }) => end.at < at)
    const idleFrames = Math.min(...idle.map(({ end }) => end.frames))
    const continuing = this.#timeline.generations.filter(
      (each) =>
        each.end.frames > idleFrames &&
        (all.includes(each) || (each.base.frames <= idleFrames && each.base.at <= at)),
    )
    let least = 0
    for (const later of continuing)
      least = Math.max(least, await this.#leastFrames(later, idleFrames, at))
    if (idle.some((each) => this.#isNextUnread(each))) this.#doubtedFrames = idleFrames
    return all.filter(({ end }) => end.frames >= least)
  }

  /** Whether only a generation that cannot be read may have the frame after those of `idle`. */
  #isNextUnread(idle: Generation): boolean {
    const epochOf = (each: Generation | undefined) => each?.epochs.at(-1)?.epoch
    const next = this.#timeline.generations.find(({ end }) => end.frames > idle.end.frames)
    const isContinued = next !== undefined && next.base.frames <= idle.end.frames
    const [first = 0, last = Number.POSITIVE_INFINITY] = [epochOf(idle), epochOf(next)]
    const epochs = this.#archive.damaged.map(({ key }) => Number.parseInt(key, 10))
    return !isContinued && epochs.some((epoch) => first <= epoch && epoch <= last)
  }

  /** The frames that `later` shows at that moment. Its damage matters only if it may hide more than `idleFrames`. */
  async #leastFrames(later: Generation, idleFrames: number, at: number): Promise<number> {
    try {
      return leastFramesOf(await planOf(this.#archive, later, { at }))
    } catch (error) {
      if (!(error instanceof Damage)) throw error
      const { earliest, latest } = await timeOfNextFrame(this.#archive, later, idleFrames)
      if (at < earliest) return 0
      this.note(error)
      this.#doubtedFrames = idleFrames
      return at < latest ? 0 : idleFrames + 1
    }
  }

  /** Whether damage may hide a frame that `plan` lacks. */
  isInDoubt({ sections }: Plan): boolean {
    return (sections.at(-1)?.generation.end.frames ?? 0) <= this.#doubtedFrames
  }

  /** That of the primary of the moment comes first. A later one may have migrated its state. */
  #covering(at: number): readonly Generation[] {
    const all = this.#timeline.coverage.filter(({ from, to }) => from <= at && at <= to)
    const ending = all.filter(({ to }) => to === at).reverse()
    return [...all.filter(({ to }) => to > at), ...ending].map(({ generation }) => generation)
  }

  async refusal(at: number | undefined): Promise<PairError> {
    const { spans, to } = this.#timeline
    const moment = at ?? to
    const [damage] = [...this.damaged.values(), ...this.#archive.damaged]
    const hasFailed = at === undefined || this.damaged.size > 0
    const advice = await this.#advice(moment)
    if (damage && hasFailed)
      return new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', `${damage.message}; ${advice}`)
    const [before, after] = [
      spans.findLast((each) => each.to < moment),
      spans.find(({ from }) => from > moment),
    ]
    const place =
      before && after
        ? `in a gap of the archive, from ${describeSpan({ from: before.to, to: after.from })}`
        : after
          ? 'before the start of the archive'
          : 'after the last frame that was archived by then'
    const text = `${isoTime(moment)} is ${place}${damage ? `, and ${damage.message}` : ''}; ${advice}`
    return new PairError('ERR_HOTPAIR_ARCHIVE_MOMENT', text)
  }

  async #advice(moment: number): Promise<string> {
    const nearest = [await this.#nearest(moment, -1), await this.#nearest(moment, 1)]
    const flags = [...new Set(nearest)].flatMap((at) =>
      at === undefined ? [] : `--at ${isoTime(at)}`,
    )
    const timeline =
      this.#archive.timelines.length > 1 ? `, with --timeline ${this.#timeline.id}` : ''
    if (flags.length === 0) return 'no moment near it can be restored; see hotpair archive'
    return `the nearest moment that works is ${flags.join(' or ')}${timeline}`
  }

  async #nearest(moment: number, direction: 1 | -1): Promise<number | undefined> {
    const tried = new Set<number>()
    while (tried.size < maxSuggestionsTried) {
      const [edge] = [...this.#edges]
        .filter((each) => direction * (each - moment) >= 0 && !tried.has(each))
        .sort((one, other) => direction * (one - other))
      if (edge === undefined || (await this.find(edge))) return edge
      tried.add(edge)
    }
    return undefined
  }
}
