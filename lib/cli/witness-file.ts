/** Validates the settings file of a witness, alone and against those of its members. */

import { isAbsolute } from 'node:path'
import { ConfigError } from '../api/errors.js'
import type { WitnessPair } from '../arbiter/witness/witness.js'
import { isLoopback, parseHostPort } from '../config/addresses.js'
import type { SettingsObject, Warn } from '../config/check.js'
import {
  checkNumber,
  checkString,
  invalidType,
  invalidValue,
  rejectUnknownKeys,
} from '../config/check.js'
import type { Config } from '../config/index.js'
import { resolveValues } from '../config/settings-values.js'
import { probeSettings } from '../operator/probes.js'
import { type Address, formatAddress } from '../util/net.js'
import { flag } from './args.js'
import { readSecrets, secretKeys, warnIfDubiousPath } from './config-file.js'

const fileKeys: ReadonlySet<string> = new Set(['listen', 'folder', 'pairs', 'probes', 'quiet'])
const pairKeys: ReadonlySet<string> = new Set([...secretKeys, 'tailBytes'])

const maxAddresses = 8
/** Each pair costs a little memory, and up to two keys to compare in a handshake. */
const maxPairs = 1_000
const minTailBytes = 1_048_576

export interface WitnessSettings {
  readonly listen: readonly Address[]
  /** The absolute path of the folder with the records. */
  readonly folder: string
  readonly pairs: readonly WitnessPair[]
  readonly probes: Address | undefined
  readonly quiet: boolean
}

/** One key is enough, so that a file with a misspelt key still gets the right message. */
export function isWitnessFile(given: SettingsObject): boolean {
  return !('members' in given) && ('pairs' in given || 'listen' in given)
}

/** Why `witness` would not serve this member. Another address only warns, as it may be forwarded. */
export function witnessErrors(
  witness: WitnessSettings,
  { pair, member, arbiter, secrets }: Config<unknown>,
  warn: Warn,
): readonly string[] {
  if (arbiter.kind !== 'witness') return [`member ${member} has no arbiter.witness`]
  const { address } = arbiter
  const isReached = ({ host, port }: Address) =>
    port === address.port && (!isLoopback(host) || isLoopback(address.host))
  if (!witness.listen.some(isReached)) {
    const listen = witness.listen.map(formatAddress).join(' and ')
    const text = `arbiter.witness.address is ${formatAddress(address)}, but the witness listens on ${listen}`
    warn(text, 'harmless')
  }
  const known = witness.pairs.find(({ name }) => name === pair)?.secrets
  if (known === undefined) return [`the witness has no pairs.${pair}`]
  const isShared =
    known.length + secrets.length === 0 || secrets.some((each) => known.includes(each))
  return isShared ? [] : [`member ${member} and the witness have no secret in common`]
}

/** Throws ConfigError. */
export function checkWitnessFile(written: SettingsObject, warn: Warn): WitnessSettings {
  const given = resolveValues(written)
  rejectUnknownKeys(given, fileKeys, '')
  const listen = checkListen(given['listen'])
  const folder = checkString('folder', given['folder'], 1, 4_096)
  warnIfDubiousPath('folder', folder, warn)
  if (!isAbsolute(folder)) throw invalidValue('folder', 'must be an absolute path', folder)
  const exposed = listen.find(({ host }) => !isLoopback(host))
  const pairs = checkPairs(given['pairs'], exposed, warn)
  const probes = given['probes'] === undefined ? undefined : probeSettings(given['probes'])
  return { listen, folder, pairs, probes, quiet: flag('quiet', given['quiet']) }
}

function checkListen(given: unknown): readonly Address[] {
  const list: readonly unknown[] = Array.isArray(given) ? given : [given]
  if (list.length < 1 || list.length > maxAddresses)
    throw invalidValue('listen', `must have 1 to ${maxAddresses} addresses`, list.length)
  return list.map((each) => parseHostPort('listen', each))
}

/** `exposed` is a listen address that is not loopback. With one, every pair needs a secret. */
function checkPairs(given: unknown, exposed: Address | undefined, warn: Warn): WitnessPair[] {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw invalidType('pairs', 'must be an object such as { "line-4": { "secretFile": … } }', given)
  const entries = Object.entries(given)
  if (entries.length < 1 || entries.length > maxPairs)
    throw invalidValue('pairs', `must name 1 to ${maxPairs} pairs`, entries.length)
  const pairs = entries.map((entry) => checkPair(entry, exposed, warn))
  const unsecured = pairs.find(({ secrets }) => secrets.length === 0)
  const secured = pairs.find(({ secrets }) => secrets.length > 0)
  if (unsecured === undefined || secured === undefined) return pairs
  const mismatch = `pairs.${secured.name} has a secret, but pairs.${unsecured.name} does not`
  throw new ConfigError('pairs', `${mismatch}; set one for every pair or for none`)
}

function checkPair(
  [name, given]: [string, unknown],
  exposed: Address | undefined,
  warn: Warn,
): WitnessPair {
  if (name.length < 1 || name.length > 64)
    throw invalidValue('pairs', 'must have names of 1 to 64 characters', name)
  const key = `pairs.${name}`
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw invalidType(
      key,
      'must be an object such as { "secretFile": "/etc/line-4/secret" }',
      given,
    )
  rejectUnknownKeys(given, pairKeys, `${key}.`)
  const secrets = readSecrets(`${key}.`, given, warn)
  const quota = 'tailBytes' in given && {
    tailBytes: checkNumber(`${key}.tailBytes`, given.tailBytes, minTailBytes, 2 ** 44, true),
  }
  if (secrets.length > 0 || exposed === undefined) return { name, secrets, ...quota }
  const cause = `the witness listens on ${exposed.host}, which is not loopback`
  throw new ConfigError(`${key}.secret`, `${key}.secret is required because ${cause}`)
}
