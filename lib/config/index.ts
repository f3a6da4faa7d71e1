/**
 * Validates the options of `openMember` and fills in the defaults, before anything is opened. The
 * first mistake throws a ConfigError that names the key, the value and what is allowed.
 */

import type { Connector } from '../api/connector.js'
import { ConfigError } from '../api/errors.js'
import { settingsOfFingerprint } from '../api/fingerprint.js'
import type { App, DeliverBatch, Limits, MemberOptions } from '../api/options.js'
import type { ProblemMessages } from '../api/problems.js'
import { programOf, tablesSetting } from '../api/program.js'
import type { ServiceStatus } from '../api/service-status.js'
import { SharedState } from '../api/shared-state.js'
import { bufferedInputOverheadBytes } from '../server/input/standby-buffer.js'
import type { MemberId } from '../util/branded.js'
import { type Addresses, parseMembers } from './addresses.js'
import { type ArbiterConfig, arbiterIdentity, parseArbiter } from './arbiter.js'
import { type CertificateConfig, parseCertificateOption } from './certificate.js'
import {
  checkBoolean,
  checkNumber,
  checkOneOf,
  checkString,
  invalidValue,
  rejectUnknownKeys,
} from './check.js'
import { parseConnector } from './connector.js'
import { resolveFolder } from './files.js'
import { type JournalConfig, parseJournal } from './journal.js'
import { type Policies, parsePolicies, policyKeys } from './policies.js'
import { NormalizedSecret, parseSecrets } from './secret.js'
import { parseStorage, type StorageConfig } from './storage.js'
import { parseUnit, type UnitConfig, unitKeys } from './unit.js'

/** Validated options with every default filled in. `MemberOptions` documents them. */
export interface Config<State> extends Policies, UnitConfig {
  readonly pair: string
  readonly member: MemberId
  readonly addresses: Addresses
  /** None, one or two. The first is used, and either is accepted. */
  readonly secrets: readonly string[]
  /** The second secret is the raw form of the first; see `NormalizedSecret`. */
  readonly hasRawSecret: boolean
  readonly certificate: CertificateConfig | undefined
  readonly arbiter: ArbiterConfig
  /** An absolute path, or undefined to keep the record in memory. */
  readonly folder: string | undefined
  readonly journal: JournalConfig | undefined
  readonly storage: StorageConfig | undefined
  readonly appVersion: string
  /** It lacks `deliver` if the connector has an output. */
  readonly app: App<State>
  readonly connector: Connector | undefined
  readonly heartbeatMs: number
  readonly windowMs: number
  readonly startWindowMs: number
  readonly ackTimeoutMs: number
  readonly deliverTimeoutMs: number
  readonly askReceiverTimeoutMs: number
  readonly hangAfterMs: number
  readonly inFlight: number
  readonly trap: 'off' | 'report' | 'throw'
  readonly digestEvery: number
  readonly stateCheckMs: number
  readonly memoryLimitBytes: number | undefined
  readonly closeTimeoutMs: number
  readonly addressWaitMs: number
  readonly onAddressWait: ((message: string) => void) | undefined
  readonly warmup: boolean
  readonly nativeLink: boolean
  readonly checkRestore: boolean
  readonly checkShape: boolean
  /** `app.deliverBatch`, if `batchOutputs` is on. */
  readonly deliverBatch: DeliverBatch | undefined
  readonly limits: Limits
  readonly signal: AbortSignal | undefined
  readonly serviceStatus?: () => ServiceStatus
  readonly serviceProblems?: () => ProblemMessages
  /** How clients reach a service, as `describeAccess` gives it. */
  readonly clients?: string
  /** What the handshake compares with the peer. */
  readonly settings: Readonly<Record<string, string>>
}

type NumberKey =
  | 'heartbeatMs'
  | 'windowMs'
  | 'startWindowMs'
  | 'ackTimeoutMs'
  | 'deliverTimeoutMs'
  | 'askReceiverTimeoutMs'
  | 'hangAfterMs'
  | 'inFlight'
  | 'digestEvery'
  | 'stateCheckMs'
  | 'closeTimeoutMs'
  | 'addressWaitMs'

type Bounds<Default = number> = readonly [defaultValue: Default, min: number, max: number]

const MiB = 1_048_576

/** Unless `windowMs` is longer. */
export const defaultHangAfterMs = 500

/** The numeric options. An undefined default is derived from another option. */
export const numberBounds: Readonly<Record<NumberKey, Bounds<number | undefined>>> = {
  heartbeatMs: [100, 1, 10_000],
  windowMs: [undefined, 3, 120_000],
  startWindowMs: [undefined, 3, 600_000],
  ackTimeoutMs: [undefined, 10, 600_000],
  deliverTimeoutMs: [10_000, 10, 3_600_000],
  askReceiverTimeoutMs: [500, 1, 3_600_000],
  hangAfterMs: [undefined, 10, 600_000],
  inFlight: [64, 1, 4_096],
  digestEvery: [1_000, 0, 1_000_000_000],
  stateCheckMs: [5_000, 0, 3_600_000],
  closeTimeoutMs: [20_000, 0, 3_600_000],
  addressWaitMs: [0, 0, 3_600_000],
}

/** The numeric options that are counts. The others are milliseconds and may be fractional. */
const integerKeys: ReadonlySet<NumberKey> = new Set(['inFlight', 'digestEvery'])

/** The keys of the option `limits`. */
export const limitBounds: Readonly<Record<keyof Limits, Bounds>> = {
  inputBytes: [MiB, 1, 64 * MiB],
  queueBytes: [64 * MiB, 4_096, 4_096 * MiB],
  unacknowledgedBytes: [64 * MiB, 65_536, 4_096 * MiB],
  outboxBytes: [64 * MiB, 2 * MiB, 4_096 * MiB],
  lagFrames: [100_000, 1_024, 10_000_000],
  orphanBytes: [16 * MiB, 0, 4_096 * MiB],
  stateBytes: [1_024 * MiB, 4_096, 4_096 * MiB],
  sources: [10_000, 1, 1_000_000],
  channels: [256, 1, 65_535],
  timers: [10_000, 1, 1_000_000],
}

export const optionKeys: ReadonlySet<string> = new Set([
  'pair',
  'member',
  'members',
  'secret',
  'certificate',
  'arbiter',
  'appVersion',
  'app',
  'connector',
  ...policyKeys,
  ...unitKeys,
  'folder',
  'journal',
  'storage',
  'limits',
  'memoryLimitBytes',
  'trap',
  'warmup',
  'nativeLink',
  'checkRestore',
  'checkShape',
  'batchOutputs',
  'signal',
  'onAddressWait',
  ...Object.keys(numberBounds),
])

/** Validates `options` and fills in the defaults. Throws ConfigError. With `isStub`, `app` is not the real one. */
export function parseMemberOptions<State>(
  options: MemberOptions<State>,
  isStub = false,
): Config<State> {
  rejectInsideTool()
  if (typeof options !== 'object' || options === null) {
    throw invalidValue('options', 'must be an object', options)
  }
  rejectUnknownKeys(options, optionKeys, '')
  const { appVersion = '', folder, trap = 'off', warmup = true, batchOutputs = false } = options
  const pair = checkString('pair', options.pair, 1, 64)
  const member = checkOneOf('member', options.member, ['a', 'b'])
  const addresses = parseMembers(options.members, member)
  const secrets = parseSecrets(options.secret, [...addresses.self, ...addresses.peer])
  const hasSecret = secrets.length > 0
  const certificate = parseCertificateOption(options.certificate, { member, addresses, hasSecret })
  const arbiter = parseArbiter(options.arbiter, hasSecret)
  const timing = parseDetectionTiming(options)
  const limits = parseLimits(options.limits)
  const connector = parseConnector(options, limits)
  const isBatched = checkBoolean('batchOutputs', batchOutputs)
  const config = {
    pair,
    member,
    addresses,
    secrets,
    hasRawSecret: options.secret instanceof NormalizedSecret,
    certificate,
    arbiter,
    appVersion: checkString('appVersion', appVersion, 0, 200),
    app: checkApp(options.app, limits.stateBytes, connector?.hasOutput === true || isBatched),
    deliverBatch: isBatched && !connector?.hasOutput ? batchHookOf(options.app) : undefined,
    connector,
    ...timing,
    ackTimeoutMs: parseNumber(options, 'ackTimeoutMs', Math.max(500, timing.windowMs)),
    deliverTimeoutMs: parseNumber(options, 'deliverTimeoutMs'),
    askReceiverTimeoutMs: parseNumber(options, 'askReceiverTimeoutMs'),
    ...parsePolicies(options),
    ...parseUnit(options),
    folder: folder === undefined ? undefined : resolveFolder('folder', folder),
    journal: parseJournal(options.journal),
    storage: parseStorage(options.storage),
    inFlight: parseNumber(options, 'inFlight'),
    digestEvery: parseNumber(options, 'digestEvery'),
    stateCheckMs: parseNumber(options, 'stateCheckMs'),
    memoryLimitBytes: parseMemoryLimit(options.memoryLimitBytes),
    closeTimeoutMs: parseNumber(options, 'closeTimeoutMs'),
    addressWaitMs: parseNumber(options, 'addressWaitMs'),
    onAddressWait: checkOnAddressWait(options.onAddressWait),
    trap: checkOneOf('trap', trap, ['off', 'report', 'throw']),
    warmup: checkBoolean('warmup', warmup),
    nativeLink: checkBoolean('nativeLink', options.nativeLink ?? true),
    checkRestore: checkBoolean('checkRestore', options.checkRestore ?? false),
    checkShape: checkBoolean('checkShape', options.checkShape ?? true),
    limits,
    signal: checkSignal(options.signal),
  } as const
  if (programOf(config.app)?.tables) checkTableOptions(config)
  if (config.storage?.copies === 2) checkTwoCopies(config, isStub)
  return { ...config, settings: handshakeSettings(config) }
}

function checkTwoCopies<State>(
  config: Pick<Config<State>, 'app' | 'arbiter' | 'observe' | 'onLoss'>,
  isStub: boolean,
): void {
  const refuse = (text: string): never => {
    throw new ConfigError('storage.copies', `storage.copies: 2 ${text}`)
  }
  if (!isStub && !programOf(config.app)?.tables) refuse('needs a service with tables')
  if (config.arbiter.kind !== 'witness')
    refuse('needs arbiter.witness, which stores the second copy')
  if (config.observe) refuse('is not for an observer, whose disk does not count')
  if (config.onLoss === 'go') refuse("cannot be combined with onLoss: 'go', which gives up calls")
}

function checkTableOptions({ journal, limits }: Pick<Config<unknown>, 'journal' | 'limits'>): void {
  // A frame must fit into a packet together with its outcome.
  checkNumber('limits.inputBytes', limits.inputBytes, 1, 8 * MiB, true)
  if (journal === undefined) return
  const text =
    'a service with tables has no journal, because its handlers are never replayed; use storage'
  throw new ConfigError('journal', text)
}

/** The minimum catches a figure that was meant as megabytes or kilobytes. */
function parseMemoryLimit(value: unknown): number | undefined {
  if (value === undefined) return undefined
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 64 * MiB) return value
  const rule = `must be a whole number of bytes from ${64 * MiB}, such as ${512 * MiB} for 512 MiB`
  throw invalidValue('memoryLimitBytes', rule, value)
}

function batchHookOf(app: object): DeliverBatch {
  const hook: unknown = Reflect.get(app, 'deliverBatch')
  if (typeof hook === 'function') return (outputs, context) => hook.call(app, outputs, context)
  throw invalidValue('app.deliverBatch', 'must be a function, because batchOutputs is on', hook)
}

/** Validates the option `limits` and fills in the defaults. Throws ConfigError. */
export function parseLimits(option: Partial<Limits> | undefined): Limits {
  if (option !== undefined && (typeof option !== 'object' || option === null)) {
    throw invalidValue('limits', 'must be an object', option)
  }
  rejectUnknownKeys(option ?? {}, new Set(Object.keys(limitBounds)), 'limits.')
  const limit = (key: keyof Limits, defaultValue = limitBounds[key][0]) => {
    const [, min, max] = limitBounds[key]
    return checkNumber(`limits.${key}`, option?.[key] ?? defaultValue, min, max, true)
  }
  const inputBytes = limit('inputBytes')
  const queueBytes = limit('queueBytes', Math.max(limitBounds.queueBytes[0], 2 * inputBytes))
  checkQueueFitsInput(queueBytes, inputBytes)
  return {
    inputBytes,
    queueBytes,
    unacknowledgedBytes: limit('unacknowledgedBytes'),
    outboxBytes: limit('outboxBytes'),
    lagFrames: limit('lagFrames'),
    orphanBytes: limit('orphanBytes'),
    stateBytes: limit('stateBytes'),
    sources: limit('sources'),
    channels: limit('channels'),
    timers: limit('timers'),
  }
}

/** An input that does not fit an empty queue would be rejected forever with "retry later". */
function checkQueueFitsInput(queueBytes: number, inputBytes: number): void {
  const minQueueBytes = inputBytes + bufferedInputOverheadBytes
  if (queueBytes >= minQueueBytes) return
  throw new ConfigError(
    'limits.queueBytes',
    `limits.queueBytes is ${queueBytes}, too small for an input of limits.inputBytes = ` +
      `${inputBytes}: set queueBytes to at least ${minQueueBytes}, or inputBytes to at most ` +
      `${queueBytes - bufferedInputOverheadBytes}`,
  )
}

/** `hotpair replay` loads the application with a shifted clock. Neither it nor `dev` may join a real pair. */
function rejectInsideTool(): void {
  if (process.env['HOTPAIR_DEV_WORKER'] !== undefined) {
    const remedy = 'export the service from a module that does not call openService'
    throw new ConfigError('app', `hotpair dev opens both members itself: ${remedy}`)
  }
  if (process.env['HOTPAIR_REPLAY'] === undefined) return
  throw new ConfigError(
    'app',
    'this process replays a journal or a log (HOTPAIR_REPLAY is set) and opens no member: ' +
      'export app from a module that does not call openMember',
  )
}

/** The failure detector's timing. docs/TIMING.md explains the constraints. */
function parseDetectionTiming<State>(options: MemberOptions<State>) {
  const heartbeatMs = parseNumber(options, 'heartbeatMs')
  const windowMs = parseNumber(options, 'windowMs', 5 * heartbeatMs)
  if (windowMs < 3 * heartbeatMs) {
    throw invalidValue(
      'windowMs',
      `must be at least 3 × heartbeatMs = ${3 * heartbeatMs}`,
      windowMs,
    )
  }
  const startWindowMs = parseNumber(options, 'startWindowMs', 2 * windowMs)
  if (startWindowMs < windowMs) {
    throw invalidValue('startWindowMs', `must be at least windowMs = ${windowMs}`, startWindowMs)
  }
  const hangAfterMs = parseNumber(options, 'hangAfterMs', Math.max(defaultHangAfterMs, windowMs))
  if (hangAfterMs < windowMs) {
    throw invalidValue('hangAfterMs', `must be at least windowMs = ${windowMs}`, hangAfterMs)
  }
  return { heartbeatMs, windowMs, startWindowMs, hangAfterMs }
}

function parseNumber(
  options: { readonly [Key in NumberKey]?: number },
  key: NumberKey,
  derivedDefault?: number,
): number {
  const [defaultValue = derivedDefault, min, max] = numberBounds[key]
  return checkNumber(key, options[key] ?? defaultValue, min, max, integerKeys.has(key))
}

function checkApp<State>(app: App<State>, stateBytes: number, isPublished: boolean): App<State> {
  if (typeof app !== 'object' || app === null) throw invalidValue('app', 'must be an object', app)
  const { state } = app
  if (state !== undefined && !(state instanceof SharedState)) {
    throw invalidValue('app.state', 'must be the result of sharedState()', state)
  }
  for (const key of ['init', 'process', 'deliver', 'prepare', 'wasReceived'] as const) {
    if (typeof app[key] === 'function') continue
    const isOptional = key === 'prepare' || key === 'wasReceived' || (key === 'init' && state)
    if (app[key] === undefined && (isOptional || (key === 'deliver' && isPublished))) continue
    throw invalidValue(`app.${key}`, 'must be a function', app[key])
  }
  const migrate: unknown = Reflect.get(app, 'migrate')
  if (migrate !== undefined && state !== undefined) {
    const message = 'app.migrate cannot be used with app.state: a shared state cannot be migrated'
    throw new ConfigError('app.migrate', message)
  }
  if (migrate !== undefined && typeof migrate !== 'function') {
    throw invalidValue('app.migrate', 'must be a function', migrate)
  }
  if (state === undefined || state.bytes <= stateBytes) return app
  const requirement = `must be at least the size of app.state, ${state.bytes} bytes`
  throw invalidValue('limits.stateBytes', requirement, stateBytes)
}

function checkOnAddressWait<Listener>(listener: Listener): Listener {
  if (listener === undefined || typeof listener === 'function') return listener
  throw invalidValue('onAddressWait', 'must be a function', listener)
}

function checkSignal(signal: unknown): AbortSignal | undefined {
  if (signal === undefined || signal instanceof AbortSignal) return signal
  throw invalidValue('signal', 'must be an AbortSignal', signal)
}

/**
 * Everything that could make two members process frames or detect failures differently
 * (docs/PROTOCOL.md#settings-that-must-match). Keys and value formats are part of the wire protocol.
 */
function handshakeSettings<State>(config: Omit<Config<State>, 'settings'>): Record<string, string> {
  const { limits } = config
  const { state } = config.app
  const { code, tables } = programOf(config.app) ?? {}
  const unshared = tables ? tablesSetting : 'plain'
  return {
    appVersion: config.appVersion,
    ...settingsOfFingerprint(code),
    arbiter: arbiterIdentity(config.arbiter),
    node: process.versions.node,
    v8: process.versions.v8,
    icu: process.versions['icu'] ?? 'none',
    tz: process.versions['tz'] ?? 'none',
    ...regionalSettings(),
    heartbeatMs: String(config.heartbeatMs),
    windowMs: String(config.windowMs),
    hangAfterMs: String(config.hangAfterMs),
    onSuspect: config.onSuspect,
    reunion: config.reunion,
    inFlight: String(config.inFlight),
    trap: config.trap,
    links: String(config.addresses.self.length),
    inputBytes: String(limits.inputBytes),
    outboxBytes: String(limits.outboxBytes),
    sources: String(limits.sources),
    channels: String(limits.channels),
    timers: String(limits.timers),
    state: state === undefined ? unshared : `shared ${state.bytes} ${state.digest}`,
  }
}

function regionalSettings(): { timeZone: string; locale: string } {
  const format = Intl.DateTimeFormat(undefined, { timeZoneName: 'longOffset' })
  const { timeZone, locale } = format.resolvedOptions()
  // A zone given as a POSIX rule, such as TZ=UTC0, has no name.
  const offset = () => format.formatToParts(0).find(({ type }) => type === 'timeZoneName')?.value
  return { timeZone: timeZone ?? (process.env['TZ'] || String(offset())), locale }
}
