/**
 * The settings in a hello, and which of them may differ between members (docs/PROTOCOL.md#settings-that-must-match). Keys
 * and values are part of the wire protocol.
 */

import { modulesKey } from '../api/fingerprint.js'
import { tablesSetting } from '../api/program.js'
import type { MemberId } from '../util/branded.js'
import { supports } from './capabilities.js'
import { maxPacketBytes, packetLimit } from './limits.js'

export type Settings = Readonly<Record<string, string>>

/** The fields of a hello that the comparison of settings reads. */
interface Sender {
  readonly protocol: number
  readonly member: MemberId
  readonly settings: Settings
}

/** Set by a member with a certificate: `required`, or `offered` if the peer may have none. */
const certificateKey = 'certificate'

export function certificateSetting(isRequired: boolean): Settings {
  return { [certificateKey]: isRequired ? 'required' : 'offered' }
}

/**
 * Versions that may differ during an upgrade, although they can change the outputs of `process`.
 * The application's version comes first.
 */
export const versionKeys = ['appVersion', 'node', 'v8', 'icu', 'tz'] as const
/** The fingerprint of a service's code. */
export const codeKey = 'code'
/** How clients can reach a service. */
export const clientsKey = 'clients'
/** The version of the upgrade to a native link, if the member offers one. */
const nativeLinkKey = 'nativeLink'
/** Settings that protocol version 1 lacks. They are compared only if both members send them. */
export const laterKeys: readonly string[] = [
  'locale',
  'storage',
  'copies',
  codeKey,
  modulesKey,
  clientsKey,
  nativeLinkKey,
]

export const nativeLinkSetting: Settings = { [nativeLinkKey]: '1' }

export function hasNativeLink({ settings }: Pick<Sender, 'settings'>): boolean {
  return settings[nativeLinkKey] === nativeLinkSetting[nativeLinkKey]
}

/** Settings for which members of protocol version 3 agree on a common value if theirs differ. */
export const agreedKeys = [
  'heartbeatMs',
  'windowMs',
  'hangAfterMs',
  'onSuspect',
  'reunion',
  'inFlight',
  'trap',
  'inputBytes',
  'outboxBytes',
  'sources',
  'channels',
  'timers',
] as const

const migrateKey = 'migrate'
const observeKey = 'observe'
/** Set by a member with a connector. A 0.1.0 peer, which cannot read its frames, then refuses it. */
export const connectorKey = 'connector'

/** Set by a member whose application has `migrate`. */
export const migrateSetting: Settings = { [migrateKey]: 'yes' }

/** The same with `onResultsDiffer: 'continue'`. Released members would refuse a key of its own. */
export const continueSetting: Settings = { [migrateKey]: 'continue' }

export function continuesIfResultsDiffer({ settings }: Pick<Sender, 'settings'>): boolean {
  return settings[migrateKey] === continueSetting[migrateKey]
}

/** Set by an observer, which never becomes primary. */
export const observeSetting: Settings = { [observeKey]: 'yes' }

export function isObserver({ settings }: Pick<Sender, 'settings'>): boolean {
  return Object.hasOwn(settings, observeKey)
}

/** Whether the member's application accepts state from other versions. */
export function canMigrate({ settings }: Pick<Sender, 'settings'>): boolean {
  return Object.hasOwn(settings, migrateKey)
}

/** Only in the head of a storage file: the newest version of a service's rules that its writer knows. */
export const rulesSetting: Settings = { rules: '3' }

/** Release 0.4.0, the first with `modules`, ran handlers under version 2 even in frames of version 1. */
export function leastHandlerRulesOf(head: Settings): number {
  return modulesKey in head && !('rules' in head) ? 2 : 1
}

/** Set by a member with `storage.copies: 2`. */
export const twoCopiesSetting: Settings = { copies: '2' }

export function hasTwoCopies({ settings }: Pick<Sender, 'settings'>): boolean {
  return settings['copies'] === twoCopiesSetting['copies']
}

export function hasTables(settings: Settings): boolean {
  return settings['state'] === tablesSetting
}

/** The largest packet of a member with these settings. An outcome may be far larger than its input. */
export function packetLimitOf(settings: Settings): number {
  if (hasTables(settings)) return maxPacketBytes
  return Math.min(maxPacketBytes, packetLimit(Number(settings['inputBytes']))) || 0
}

/** One message per mismatched key, sorted by key, with its remedy. Member `a` is named first. */
export function describeDifferences(local: Sender, peer: Sender): string[] {
  const [a, b] = local.member === 'a' ? [local, peer] : [peer, local]
  const keys = new Set([...Object.keys(a.settings), ...Object.keys(b.settings)])
  return [...keys]
    .sort()
    .filter((key) => settingOf(a, key) !== settingOf(b, key) && !mayDiffer(key, a, b))
    .map((key) => {
      const remedy = remedyFor(key, a, b)
      return `${key} is ${settingOf(a, key)} on a and ${settingOf(b, key)} on b (${remedy})`
    })
}

// Versions may differ during an upgrade, and certificates or storage while they are introduced.
function mayDiffer(key: string, a: Sender, b: Sender): boolean {
  const isFlexible = supports(a, 'settingChanges') && supports(b, 'settingChanges')
  if (isFlexible && isNegotiable(key, a, b)) return true
  if (key === 'appVersion' && hasTables(a.settings) && hasTables(b.settings)) return true
  if (key === 'state') return movesToTables(a, b) || movesToTables(b, a)
  if (versionKeys.some((each) => each === key)) return canMigrate(a) || canMigrate(b)
  if (
    [
      migrateKey,
      observeKey,
      connectorKey,
      'storage',
      codeKey,
      modulesKey,
      clientsKey,
      nativeLinkKey,
    ].includes(key)
  ) {
    return true
  }
  if (laterKeys.includes(key)) return [a, b].some(({ settings }) => !Object.hasOwn(settings, key))
  return key === certificateKey && [a, b].some(({ settings }) => settings[key] === 'offered')
}

function movesToTables(from: Sender, to: Sender): boolean {
  const isService = from.settings['state'] === 'plain' && codeKey in from.settings
  return isService && supports(from, 'tables') && hasTables(to.settings) && canMigrate(to)
}

/** Whether members of protocol version 3 pair although they differ in `key`. */
function isNegotiable(key: string, a: Sender, b: Sender): boolean {
  // A member can use its peer's witness, but lacks the credentials for its etcd.
  if (key === 'arbiter') return [a, b].every(({ settings }) => !settings[key]?.startsWith('etcd'))
  return key !== 'appVersion' && [...agreedKeys, ...versionKeys].some((each) => each === key)
}

const remedies: ReadonlyMap<string, string> = new Map([
  ['appVersion', 'define migrate in the new version, or keep the version'],
  ['arbiter', 'configure the same on both; a change to or from etcd needs a stop of both'],
  ['timeZone', 'give both the same TZ environment variable'],
  ['locale', 'give both the same LC_ALL environment variable'],
  ['links', 'list as many addresses on both; a change needs a stop of both'],
  ['state', 'use the same layout of the shared state; a change needs a stop of both'],
  [certificateKey, 'set certificate.isRequired to false until both have a certificate'],
])

function remedyFor(key: string, a: Sender, b: Sender): string {
  if (isNegotiable(key, a, b)) return 'upgrade hotpair on both members first, then change this'
  if (key === 'state' && [a, b].some(({ settings }) => hasTables(settings)))
    return 'to move a service from init to tables, upgrade hotpair on both members first, and define migrate'
  return remedies.get(key) ?? 'configure the same on both'
}

/** Whether two compatible members exchange certificates: one requires them, or both have them. */
export function needsCertificates(local: Sender, peer: Sender): boolean {
  const { [certificateKey]: localMode } = local.settings
  const { [certificateKey]: peerMode } = peer.settings
  return localMode === 'required' || (localMode !== undefined && peerMode !== undefined)
}

function settingOf({ settings }: Sender, key: string): string {
  return Object.hasOwn(settings, key) ? quote(settings[key]) : 'not set'
}

/** Quotes as JSON, so that text from the network cannot pose as part of the message. */
export function quote(text: string | undefined): string {
  return JSON.stringify(text)
}
