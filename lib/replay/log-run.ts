/** Replays the entries of a backup or storage folder with one application. It delivers nothing. */

import { type ErrorCode, isPairError, PairError } from '../api/errors.js'
import { modulesKey, otherFingerprint, settingsOfFingerprint } from '../api/fingerprint.js'
import type { App } from '../api/options.js'
import { programOf, tablesSetting } from '../api/program.js'
import { openOutbox } from '../native/outbox.js'
import { outboxCapacity } from '../server/input/flow-control.js'
import { createReplayMachine } from '../server/machine/create.js'
import type { LoggedFrame } from '../server/replica/frame-log.js'
import { Replica } from '../server/replica/replica.js'
import type { ReplicaLimits } from '../server/replica/snapshot.js'
import { appOf } from '../service/app.js'
import type { AppModule } from '../service/app-module.js'
import { parseService } from '../service/definition.js'
import { systemTableHost } from '../service/table-app/host.js'
import { OfflineRehearsal, type Rehearsed } from '../service/table-app/offline.js'
import { LogPlayer } from '../storage/player.js'
import { codeKey, hasTables, type Settings } from '../wire/settings.js'
import { decodeResults, type StorageEntry } from '../wire/storage-entries.js'
import { FrameRecorder, type ReplayedFrame } from './frame-recorder.js'

/** What a run has found so far. Part of the JSON report. */
export interface RunSummary {
  readonly appVersion: string
  readonly isService: boolean
  /** Such a service only migrates a snapshot without tables, or rehearses on one with them. */
  readonly hasTables?: true
  /** `checked`: changed code has found in the state what its `init()` creates. */
  state: 'loaded' | 'checked' | 'migrated' | 'rejected'
  /** Why the state was rejected. */
  error?: { readonly code: ErrorCode; readonly message: string }
  /** Frames whose replies or events do not have the logged digests. */
  framesDifferingFromLog: number
  /** Delivered outputs whose checksums the log has: the last of each channel in each write. */
  checkedOutputs: number
  /** Describes the first of those that differs. */
  outputMismatch?: string
  /** The first calls that the determinism guard has reported. */
  readonly nondeterministicCalls: string[]
}

/** The digests of consecutive frames, from the position `first` on. */
export type LoggedDigests = ReturnType<typeof decodeResults>

export interface PlayedEntries {
  readonly frames: readonly ReplayedFrame[]
  readonly logged: readonly LoggedDigests[]
  readonly summary: RunSummary
}

/** With these, the files are intact, but a member with this code would not start from them. */
const rejections: readonly ErrorCode[] = [
  'ERR_HOTPAIR_MIGRATE',
  'ERR_HOTPAIR_STATE',
  'ERR_HOTPAIR_STORAGE_VERSION',
]
const maxNondeterministicCalls = 3

export class LogRun {
  readonly #recorder = new FrameRecorder()
  readonly #replica: Replica<unknown>
  readonly #player: LogPlayer<unknown>
  readonly #summary: RunSummary
  readonly #isLogOfService: boolean
  /** Its frames apply without any handler. */
  readonly #isLogOfTables: boolean
  #frame: LoggedFrame | undefined
  #rehearsal: OfflineRehearsal | undefined

  /** `written` are the snapshot's settings. `markFrame` is called as by a member's event loop. */
  constructor(module: AppModule, written: Settings, markFrame: (frameNo: number) => void) {
    const recorder = this.#recorder
    const { service } = module
    const code = programOf(module.app)?.code
    const app: App<unknown> = service
      ? appOf(parseService(service), recorder, { code, host: systemTableHost() })
      : module.app
    const limits = limitsOf(written)
    const outbox = openOutbox(outboxCapacity(limits.outboxBytes))
    const loop = { markFrame, announceBlock: () => () => {} }
    const events = { fault: ({ message }: Error) => recorder.noteFault(message), skipped: () => {} }
    this.#replica = new Replica(createReplayMachine(app), outbox, limits, loop, events)
    this.#replica.results.restart(true)
    this.#replica.results.onAdd = recorder.add
    const settings = settingsOf(module, written)
    this.#isLogOfService = codeKey in written
    this.#isLogOfTables = hasTables(written)
    this.#summary = {
      appVersion: settings['appVersion'] ?? '',
      isService: service !== undefined,
      ...(hasTables(settings) && { hasTables: true }),
      state: treatmentOf(settings, written),
      framesDifferingFromLog: 0,
      checkedOutputs: 0,
      nondeterministicCalls: [],
    }
    this.#player = new LogPlayer(this.#replica, {
      settings,
      onFrame: (frame) => {
        this.#frame = frame
      },
      onDifference: () => {
        this.#summary.framesDifferingFromLog += 1
      },
    })
  }

  get state(): unknown {
    return this.#replica.current?.state
  }

  noteNondeterminism(message: string): void {
    const calls = this.#summary.nondeterministicCalls
    if (calls.length < maxNondeterministicCalls) calls.push(message)
  }

  /** Call with all entries in order, until the state is rejected. Throws if they are damaged. */
  play(entries: readonly StorageEntry[]): PlayedEntries {
    const summary = this.#summary
    const frames: ReplayedFrame[] = []
    const logged: LoggedDigests[] = []
    try {
      for (const entry of entries) {
        if (this.#isLogOfTables) {
          this.#player.apply(entry)
          continue
        }
        const hadState = this.#replica.current !== undefined
        if (hadState && summary.hasTables) break
        if (entry.type === 'part' && hadState) logged.push(decodeResults(entry.bytes))
        this.#apply(entry)
        if (!hadState) this.#checkKind()
        if (this.#frame) frames.push(this.#recorder.take(this.#frame, this.#replica.frames))
        this.#frame = undefined
      }
    } catch (error) {
      if (!isPairError(error) || !rejections.includes(error.code)) throw error
      summary.state = 'rejected'
      summary.error = { code: error.code, message: error.message }
    }
    this.#replica.sources.computeChecksums()
    if (this.#player.mismatch !== undefined) summary.outputMismatch = this.#player.mismatch
    return { frames, logged, summary }
  }

  /** Call after the last entries of a log with tables, until it returns a result. */
  rehearse(): Rehearsed | undefined {
    this.#rehearsal ??= new OfflineRehearsal(this.#replica.current?.state)
    return this.#rehearsal.advance()
  }

  #apply(entry: StorageEntry): void {
    const { epoch, ledger } = this.#replica
    if (entry.type === 'sent' && entry.epoch >= epoch) {
      this.#summary.checkedOutputs += entry.marks.filter(({ channel, number, digest }) => {
        return digest !== 0 && number > (ledger.channels.at(channel)?.sent ?? 0)
      }).length
    }
    // As in the rolling upgrade of an `app`, each version numbers its own timers.
    const { state, isService } = this.#summary
    const isMixed = entry.type === 'input' && state === 'migrated' && !isService
    this.#player.apply(isMixed ? { ...entry, isMixed } : entry)
  }

  /** The module of another program would otherwise fail in every frame. */
  #checkKind(): void {
    const { current } = this.#replica
    const { state, isService } = this.#summary
    if (current === undefined || state === 'migrated') return
    const hasSessions = Reflect.get(Object(current.state), 'tables')?.sessions instanceof Map
    if (isService ? hasSessions : !this.#isLogOfService) return
    const [found, given] = isService ? ['an app', 'a service'] : ['a service', 'an app']
    const text = `the state is that of ${found}, but the module exports ${given}`
    throw new PairError('ERR_HOTPAIR_MIGRATE', text)
  }
}

/** The settings of a member that runs `module` in place of the one that wrote the log. */
function settingsOf({ app, appVersion }: AppModule, written: Settings): Settings {
  const { [codeKey]: _code, [modulesKey]: _modules, ...others } = written
  const { code, tables } = programOf(app) ?? {}
  const unshared = tables ? tablesSetting : 'plain'
  return {
    ...others,
    // A module without a version gets it from the settings file, which is assumed to be unchanged.
    ...(appVersion !== undefined && { appVersion }),
    ...settingsOfFingerprint(code),
    state: app.state === undefined ? unshared : `shared ${app.state.bytes} ${app.state.digest}`,
  }
}

/** What `Replica.restore` will do with the snapshot. */
function treatmentOf(own: Settings, written: Settings): RunSummary['state'] {
  if (hasTables(own)) return hasTables(written) ? 'loaded' : 'migrated'
  if (own['state'] !== 'plain') return 'loaded'
  if ((own['appVersion'] ?? '') !== (written['appVersion'] ?? '')) return 'migrated'
  return otherFingerprint(own, written) ? 'checked' : 'loaded'
}

/** They apply unless the snapshot has limits of its own. */
function limitsOf(settings: Settings): ReplicaLimits {
  const limit = (key: string) => {
    const value = Number(settings[key])
    if (Number.isSafeInteger(value)) return value
    const text = `the head of the snapshot has no valid limits.${key}`
    throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
  }
  return {
    outboxBytes: limit('outboxBytes'),
    sources: limit('sources'),
    channels: limit('channels'),
    timers: limit('timers'),
  }
}
