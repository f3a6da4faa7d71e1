/**
 * A member's settings file: the options of `openMember` that JSON can express, plus `secretFile`,
 * `service`, `operator`, `probes`, `notify`, and `nats` or `mqtt`.
 */

import { ConfigError } from '../api/errors.js'
import type { App, DeliverBatch, MemberOptions } from '../api/options.js'
import type { Addresses } from '../config/addresses.js'
import type { SettingsObject, Warn } from '../config/check.js'
import { checkBoolean, checkObject, invalidValue, rejectUnknownKeys } from '../config/check.js'
import { type Config, optionKeys, parseMemberOptions } from '../config/index.js'
import { NormalizedSecret } from '../config/secret.js'
import { requireMember, settingsFor } from '../config/settings-values.js'
import { type MqttOptions, mqtt } from '../connectors/mqtt/index.js'
import { type NatsOptions, nats } from '../connectors/nats/index.js'
import { hookSettingsOf, type NotifyOptions } from '../operator/notify/index.js'
import type { OperatorSettings } from '../operator/options.js'
import { probeSettings } from '../operator/probes.js'
import { type AccessOptions, accessKeys, parseAccess } from '../service/options.js'
import type { Address } from '../util/net.js'
import {
  inSection,
  operatorSection,
  readSecrets,
  readSettings,
  tokenInFile,
  warnIfDubious,
  warnIfDubiousPath,
} from './config-file.js'

/** Each switches on the module's export of that name. */
type Hook = 'authenticate' | 'canWatch'
type ServiceSettings = Omit<AccessOptions, Hook> & { readonly [Name in Hook]?: boolean }

export interface MemberSettings {
  readonly options: Omit<MemberOptions<unknown>, 'app'>
  /** `options` after validation, with defaults filled in. */
  readonly config: Config<unknown>
  /** How clients connect, if the module exports a service. */
  readonly service: ServiceSettings
  /** Undefined if the member serves no operator endpoint. */
  readonly operatorConfig: OperatorSettings | undefined
  /** Where health checks are served without a token, if anywhere. */
  readonly probes: Address | undefined
  /** The section from which `options.connector` was made. The module may add `messageId`. */
  readonly mqtt: MqttOptions | undefined
  /** The hook to run at each role change, if any. */
  readonly notify: NotifyOptions | undefined
}

const wildcards: readonly string[] = ['0.0.0.0', '::']
const codeKeys: readonly string[] = ['app', 'signal', 'connector']
const fileKeys: ReadonlySet<string> = new Set([
  ...[...optionKeys].filter((key) => !codeKeys.includes(key)),
  ...['secretFile', 'service', 'operator', 'probes', 'notify', 'nats', 'mqtt'],
])
const notifyKeys = ['command', 'deadlineMs'] as const

/** Lets the other options be validated without loading the application. */
const stubApp: App<unknown> & { readonly deliverBatch: DeliverBatch } = {
  init: () => ({}),
  process: () => {},
  deliver: () => {},
  deliverBatch: () => {},
  wasReceived: () => false,
}

/** Reads and validates the file at `path`. Throws a ConfigError that names the file. */
export function memberSettings(path: string, warn?: Warn): MemberSettings {
  return readSettings(path, checkMemberFile, warn)
}

/** Validates a file as written, for the member that `flag` or the file names. Throws ConfigError. */
export function checkMemberFile(given: SettingsObject, warn: Warn, flag?: string): MemberSettings {
  return checkMemberSettings(settingsFor(given, requireMember(given, flag)), warn)
}

/** Validates one member's settings, which have only plain values. Throws ConfigError. */
export function checkMemberSettings(given: SettingsObject, warn: Warn): MemberSettings {
  const { secret, secretFile, operator: section, notify: hook, service: access, ...others } = given
  const { nats: _nats, mqtt: _mqtt, probes: _probes, ...rest } = others
  for (const key of codeKeys) {
    if (key in rest) throw invalidValue(key, 'must be omitted from a settings file', rest[key])
  }
  rejectUnknownKeys(given, fileKeys, '')
  const { connector, mqtt } = brokerSection(given, warn)
  const [first, second] = readSecrets('', { secret, secretFile }, warn)
  const both = first && second ? ([first, second] as const) : undefined
  const isOneFile = secretFile !== undefined && [secretFile].flat().length === 1
  const secrets = both && isOneFile ? new NormalizedSecret(both) : (both ?? first)
  // `parseMemberOptions` validates this cast below.
  const options = { ...rest, secret: secrets, connector } as unknown as MemberSettings['options']
  const operatorConfig = section === undefined ? undefined : operatorSection(section)
  const notify = notifySection(hook)
  const config = parseMemberOptions({ ...options, app: stubApp }, true)
  if (operatorConfig) checkPortConflict('operator', operatorConfig, config.addresses)
  const probes = given['probes'] === undefined ? undefined : probeSettings(given['probes'])
  if (probes) checkPortConflict('probes', probes, config.addresses)
  warnOfPaths(options, warn)
  if (['token', 'tokenFile'].every((key) => Object(section)[key] !== undefined)) {
    warn('operator.token is ignored, because operator.tokenFile is set; remove one', 'harmless')
  }
  warnIfDubious('operator.token', operatorConfig?.token, warn)
  const { arbiter } = config
  if (arbiter.kind === 'etcd') warnIfDubious('arbiter.etcd.password', arbiter.password, warn)
  const service = serviceSection(access, config, { operator: operatorConfig, probes })
  for (const token of [service.token].flat()) warnIfDubious('service.token', token, warn)
  return { options, notify, operatorConfig, probes, service, config, mqtt }
}

/** Any other path names a file that has been read by now. */
function warnOfPaths(options: MemberSettings['options'], warn: Warn): void {
  const { folder, storage, journal, unitSocket } = options
  for (const [key, path] of Object.entries({
    folder,
    unitSocket,
    'storage.folder': storage?.folder,
    'storage.module': String(storage?.module).startsWith('file:') ? undefined : storage?.module,
    'journal.folder': journal?.folder,
  })) {
    warnIfDubiousPath(key, path, warn)
  }
}

function brokerSection(given: SettingsObject, warn: Warn) {
  // `nats` and `mqtt` validate this cast.
  const sections = given as { readonly nats?: NatsOptions; readonly mqtt?: MqttOptions }
  if (sections.nats !== undefined && sections.mqtt !== undefined) {
    throw new ConfigError('mqtt', 'set either nats or mqtt, not both')
  }
  const fromNats = sections.nats === undefined ? undefined : nats(sections.nats)
  const connector = sections.mqtt === undefined ? fromNats : mqtt(sections.mqtt)
  warnIfDubious('nats.password', sections.nats?.password, warn)
  warnIfDubious('nats.token', sections.nats?.token, warn)
  warnIfDubious('mqtt.password', sections.mqtt?.password, warn)
  return { connector, mqtt: sections.mqtt }
}

function serviceSection(
  given: unknown,
  config: Config<unknown>,
  { operator, probes }: Readonly<Record<'operator' | 'probes', Address | undefined>>,
): ServiceSettings {
  checkProbePort(probes, [operator])
  if (given === undefined) return {}
  const keys = [...accessKeys, 'tokenFile']
  const { tokenFile, ...rest } = checkObject<ServiceSettings & { tokenFile: unknown }>(
    'service',
    given,
    keys,
  )
  if (tokenFile !== undefined && rest.token !== undefined) {
    throw new ConfigError(
      'service.token',
      'set either service.token or service.tokenFile, not both',
    )
  }
  if (Array.isArray(tokenFile) && tokenFile.length !== 2) {
    throw invalidValue('service.tokenFile', 'must be a path, or two during a rotation', tokenFile)
  }
  const read = (path: unknown) => tokenInFile('service.tokenFile', path)
  const readAll = () => (Array.isArray(tokenFile) ? tokenFile.map(read) : read(tokenFile))
  const token = tokenFile === undefined ? rest.token : readAll()
  // `parseAccess` validates this cast.
  const options = { ...rest, token } as ServiceSettings
  const isOn = checkBoolean('service.authenticate', options.authenticate ?? false)
  const authenticate = isOn ? () => undefined : undefined
  checkBoolean('service.canWatch', options.canWatch ?? false)
  const { listen, http } = parseAccess(
    { ...options, authenticate, canWatch: undefined },
    config,
    'service.',
  )
  checkProbePort(probes, [listen, http])
  const bound = [listen, http, operator].flatMap((each) =>
    each?.port ? [`${each.host} ${each.port}`] : [],
  )
  if (new Set(bound).size === bound.length) return options
  throw new ConfigError('service', 'service.listen, service.http and operator.listen must differ')
}

function checkProbePort(
  probes: Address | undefined,
  others: readonly (Address | undefined)[],
): void {
  if (!probes?.port) return
  const overlaps = ({ host }: Address) =>
    host === probes.host || [host, probes.host].some((each) => wildcards.includes(each))
  if (!others.some((each) => each?.port === probes.port && overlaps(each))) return
  const must = 'must use a port other than those of operator and service'
  throw invalidValue('probes.listen', must, `${probes.host}:${probes.port}`)
}

/** Without this check, the member would open and then exit when its endpoint cannot listen. */
function checkPortConflict(
  section: string,
  { host, port }: Address,
  { self, peer }: Addresses,
): void {
  const isWildcard = wildcards.includes(host)
  const onSameHost = [...self, ...peer].filter(
    (each) => each.host === host || (isWildcard && self.includes(each)),
  )
  if (!onSameHost.some((each) => port === each.port || port === each.port + 1)) return
  const must = "must use a port other than a member's port and the one above it"
  throw invalidValue(`${section}.listen`, must, `${host}:${port}`)
}

function notifySection(given: unknown): NotifyOptions | undefined {
  if (given === undefined) return undefined
  const parts = checkObject<Record<'command' | 'deadlineMs', unknown>>('notify', given, notifyKeys)
  // `hookSettingsOf` validates this cast.
  const notify = parts as unknown as NotifyOptions
  inSection('notify', () => hookSettingsOf(notify))
  return notify
}
