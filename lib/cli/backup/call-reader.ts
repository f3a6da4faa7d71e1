/** Finds what has changed the state in one timeline of an archive: inputs, deployments, rewrites and imports. */

import { otherFingerprint } from '../../api/fingerprint.js'
import type { Generation } from '../../archive/catalog.js'
import { Damage, type Span } from '../../archive/format.js'
import type { Archive } from '../../archive/read/choice.js'
import {
  type ArchivedFrames,
  findCatalogObjects,
  isIn,
  readEntries,
  readFrames,
  readSettings,
} from '../../archive/read/frames.js'
import type { Timeline } from '../../archive/timelines.js'
import { type Cause, FrameRecorder } from '../../replay/frame-recorder.js'
import {
  batchIn,
  namesIn,
  recordsOf,
  rewritesIn,
  type TableNames,
} from '../../replay/table-changes.js'
import { printWarning } from '../output.js'

const importName = '(import)'

type Settings = Readonly<Record<string, string>>

/** Part of the JSON output. */
export interface Call extends Omit<Cause, 'kind'> {
  /** Pair time, in Unix milliseconds. */
  readonly at: number
  /** Counted since `init()`. */
  readonly frame: number
  readonly kind: Cause['kind'] | 'deployment' | 'rewrite'
  readonly caller?: string
}

export interface FoundCall extends Call {
  /** Equal for all frames of one import or rewrite. */
  readonly series?: string
  /** That of an import's table. */
  readonly space?: number
}

/** It warns once of each damaged object, and continues without it. */
export class CallReader {
  readonly #archive: Archive
  readonly #timeline: Timeline
  readonly #recorder = new FrameRecorder()
  readonly #settings = new Map<Generation, Settings | undefined>()
  /** By the key of their object. */
  readonly #names = new Map<string, TableNames>()
  readonly #warnings = new Set<string>()

  constructor(archive: Archive, timeline: Timeline) {
    this.#archive = archive
    this.#timeline = timeline
  }

  /** Yields them in order, some at a time. */
  async *callsIn(span: Span): AsyncGenerator<readonly FoundCall[]> {
    const deployments = await this.#deploymentsIn(span)
    for await (const piece of readFrames(this.#archive, this.#timeline, span)) {
      if (piece instanceof Damage) this.#warn(piece)
      else
        yield piece.frames.flatMap((frame) => {
          const due = deployments.findLastIndex((each) => each.frame <= frame.position) + 1
          return [...deployments.splice(0, due), ...this.#callsOf(frame, piece.isService)]
        })
    }
    yield deployments
  }

  /** The name that a table had at the time of a call. */
  async tableOf({ at, frame }: Call, space: number): Promise<string | undefined> {
    try {
      const { parts, pieces } = await findCatalogObjects(this.#archive, this.#timeline, {
        at,
        frame,
      })
      for (const key of pieces.toReversed()) {
        const { names } = await this.#namesIn(key)
        if (names.has(space)) return names.get(space)
      }
      // In a snapshot, the catalog precedes all rows.
      for (const key of parts) {
        const { names, hasRows } = await this.#namesIn(key)
        if (names.has(space) || hasRows) return names.get(space)
      }
      return undefined
    } catch (error) {
      return this.#warn(error)
    }
  }

  async #namesIn(key: string): Promise<TableNames> {
    const found =
      this.#names.get(key) ?? namesIn((await readEntries(this.#archive, key)).flatMap(recordsOf))
    this.#names.set(key, found)
    return found
  }

  #callsOf(input: ArchivedFrames['frames'][number], isService: boolean): FoundCall[] {
    const place = { at: input.stamp, frame: input.position }
    const causes = this.#recorder.causesOf(input, isService)
    // A step of maintenance asks for nothing.
    if (causes.length === 0) {
      return rewritesIn(recordsOf(input)).map(({ name, space, version, rewrite }) => ({
        ...{ ...place, kind: 'rewrite', name, args: `to version ${version}` },
        series: `rewrite ${space} ${version} ${rewrite?.by}`,
      }))
    }
    return causes.flatMap((cause): FoundCall[] => {
      const isImport = cause.kind === 'command' && cause.name === importName && input.outcome
      if (!isImport) return [{ ...place, ...cause }]
      const batch = batchIn(recordsOf(input))
      if (batch === undefined) return []
      const { space, id } = batch
      return [{ ...place, ...cause, space, series: `import ${space} ${id}` }]
    })
  }

  /** New code takes effect when its member becomes primary, which begins a generation. */
  async #deploymentsIn(span: Span): Promise<FoundCall[]> {
    const { generations } = this.#timeline
    const found: FoundCall[] = []
    for (const [index, generation] of generations.entries()) {
      const { startedAt: at, startFrames } = generation
      const next = index > 0 && isIn(span, at) && (await this.#settingsOf(generation))
      if (!next) continue
      let former: Settings | undefined
      for (const each of generations.slice(0, index).reverse())
        former ??= await this.#settingsOf(each)
      const args = former && describeChange(former, next)
      if (args) found.push({ at, frame: startFrames + 1, kind: 'deployment', name: '(code)', args })
    }
    return found
  }

  async #settingsOf(generation: Generation): Promise<Settings | undefined> {
    if (!this.#settings.has(generation)) {
      const reading = readSettings(this.#archive, generation)
      this.#settings.set(generation, await reading.catch((error: unknown) => this.#warn(error)))
    }
    return this.#settings.get(generation)
  }

  /** Throws any other error than `Damage`. */
  #warn(error: unknown): undefined {
    if (!(error instanceof Damage)) throw error
    if (!this.#warnings.has(error.message)) printWarning(error.message)
    this.#warnings.add(error.message)
  }
}

/** Undefined for the same code. */
function describeChange(former: Settings, next: Settings): string | undefined {
  const [from, to] = [former, next].map(({ appVersion = '' }) => JSON.stringify(appVersion))
  if (from !== to) return `from version ${from} to ${to}`
  return otherFingerprint(former, next) && 'the code has changed'
}
