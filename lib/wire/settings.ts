/**
 * The settings that a hello carries: what two members say of themselves, key by key, and what of it
 * may differ. Pure.
 */

import type { MemberId } from '../util/branded.js'

export type Settings = Readonly<Record<string, string>>

/** The fields of a hello that the comparison of settings reads. */
interface Sender {
  readonly member: MemberId
  readonly settings: Settings
}

/**
 * The setting by which members with certificates say so: `required`, or `offered` by one that lets
 * in a member without any.
 */
const certificateKey = 'certificate'

/** The settings of a member that has one. */
export function certificateSetting(isRequired: boolean): Settings {
  return { [certificateKey]: isRequired ? 'required' : 'offered' }
}

/**
 * Settings that may differ while a pair is upgraded: by them `process` may say other things on the
 * same frame. The first is the application's.
 */
export const versionKeys = ['appVersion', 'node', 'v8', 'icu', 'tz'] as const
/** Settings added in protocol version 2. They are compared only if both members send them. */
export const laterKeys: readonly string[] = ['locale']

/** The setting of a member whose application takes part in that. */
const migrateKey = 'migrate'
/** That of a member which never rules. */
const observeKey = 'observe'

/** The settings of a member whose application takes states of other versions. */
export const migrateSetting: Settings = { [migrateKey]: 'yes' }

/** The settings of a member that only observes. */
export const observeSetting: Settings = { [observeKey]: 'yes' }

export function isObserver({ settings }: Pick<Sender, 'settings'>): boolean {
  return Object.hasOwn(settings, observeKey)
}

/** Whether the application of a member takes states of other versions. */
export function canMigrate({ settings }: Pick<Sender, 'settings'>): boolean {
  return Object.hasOwn(settings, migrateKey)
}

// One sentence for each key that differs, in the order of the keys, member a first.
export function differencesOf(one: Sender, other: Sender): string[] {
  const [a, b] = one.member === 'a' ? [one, other] : [other, one]
  const keys = new Set([...Object.keys(a.settings), ...Object.keys(b.settings)])
  return [...keys]
    .sort()
    .filter((key) => settingOf(a, key) !== settingOf(b, key) && !isFree(key, a, b))
    .map((key) => `${key} is ${settingOf(a, key)} on a and ${settingOf(b, key)} on b`)
}

// What may differ: certificates while a pair goes over to them, versions while it is upgraded.
function isFree(key: string, a: Sender, b: Sender): boolean {
  if (versionKeys.some((each) => each === key)) return canMigrate(a) || canMigrate(b)
  if (laterKeys.includes(key)) return [a, b].some(({ settings }) => !Object.hasOwn(settings, key))
  if (key === migrateKey || key === observeKey) return true
  return key === certificateKey && [a, b].some(({ settings }) => settings[key] === 'offered')
}

/**
 * Whether two members that fit must show each other certificates: one of them requires it, or both
 * have some.
 */
export function mustShow(own: Sender, other: Sender): boolean {
  const { [certificateKey]: ours } = own.settings
  const { [certificateKey]: theirs } = other.settings
  return ours === 'required' || (ours !== undefined && theirs !== undefined)
}

function settingOf({ settings }: Sender, key: string): string {
  return Object.hasOwn(settings, key) ? quote(settings[key]) : 'not set'
}

// As JSON, so that nothing that came from outside can pass for anything but a value.
export function quote(text: string | undefined): string {
  return JSON.stringify(text)
}
