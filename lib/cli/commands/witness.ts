/**
 * `hotpair witness`: runs the built-in arbiter.
 *
 * SIGTERM and SIGINT finish pending writes before the process exits. SIGKILL is safe too, because
 * every acknowledged record is already on disk.
 */

import { isAbsolute } from 'node:path'
import { ConfigError, reasonOf } from '../../api/errors.js'
import { blockingWitnessFiles, witnessFiles } from '../../arbiter/witness/files.js'
import { lockFolder } from '../../arbiter/witness/folder.js'
import { Witness, type WitnessPair } from '../../arbiter/witness/witness.js'
import { isLoopback, parseHostPort } from '../../config/addresses.js'
import type { SettingsObject, Warn } from '../../config/check.js'
import { checkString, invalidType, invalidValue, rejectUnknownKeys } from '../../config/check.js'
import { resolveValues } from '../../config/settings-values.js'
import { commandAddressWaitMs, waitForOwnAddress } from '../../member/own-address.js'
import { requireNode } from '../../native/load.js'
import { checkProcess, probeSettings, serveChecks } from '../../operator/probes.js'
import { systemClock } from '../../runtime/clock.js'
import type { Address } from '../../util/net.js'
import { flag, parseFlags, parseOrExit } from '../args.js'
import { readSecrets, readSettings, secretKeys, warnIfDubiousPath } from '../config-file.js'
import { ignoreOutputErrors, printError, printJson, printWarning } from '../output.js'
import { onStop } from '../signals.js'

const usage = `usage: hotpair witness --config FILE [--quiet] [--json]

Run the built-in arbiter for one or more pairs. Each event is logged as a line of JSON.

options:
  --config FILE  JSON file with "listen" (host:port), "folder" (absolute path) and "pairs", which
                 maps the name of each pair to its { "secret" } or { "secretFile" }.
                 "probes": { "listen" } serves /healthz and /readyz
  --quiet        Do not log events
  --json         No effect; the output is always JSON

example:
  hotpair witness --config /etc/hotpair/witness.json

exit codes:
  0  stopped by SIGTERM or SIGINT
  1  the address or the folder cannot be used
  2  invalid arguments or settings`

const fileKeys: ReadonlySet<string> = new Set(['listen', 'folder', 'pairs', 'probes', 'quiet'])
const pairKeys: ReadonlySet<string> = new Set(secretKeys)

const maxAddresses = 8
/** Each pair costs a little memory, and up to two keys to compare in a handshake. */
const maxPairs = 1_000

export interface WitnessSettings {
  readonly listen: readonly Address[]
  /** The absolute path of the folder with the records. */
  readonly folder: string
  readonly pairs: readonly WitnessPair[]
  readonly probes: Address | undefined
  readonly quiet: boolean
}

/** Resolves once the witness listens. Its sockets then keep the process alive. */
export async function witnessCommand(args: readonly string[]): Promise<void> {
  const settings = parseOrExit(() => witnessSettings(args), usage)
  if (settings === 'help') return console.log(usage)
  try {
    requireNode('a witness')
  } catch (error) {
    exitWithError(error)
  }
  const { listen, folder, pairs, probes, quiet } = settings
  const log = (event: object): void => {
    if (!quiet) printJson(event)
  }
  ignoreOutputErrors()
  const witness = new Witness({
    clock: systemClock,
    files: pairs.length === 1 && !probes ? blockingWitnessFiles : witnessFiles,
    folder,
    pairs,
    onEvent: log,
  })
  const check = checkProcess(() => witness.isServing)
  const server = probes && (await serveChecks(probes, check).catch(exitWithError))
  const lock = await lockFolder(folder).catch(exitWithError)
  const wait = { addressWaitMs: commandAddressWaitMs, onAddressWait: printWarning }
  await Promise.all(listen.map((address) => waitForOwnAddress(address, wait, systemClock)))
    .then((local) => witness.open(local))
    .catch(exitWithError)
  const stop = async (): Promise<void> => {
    await witness.close()
    await lock.release()
    process.exit(0)
  }
  onStop(() => void stop())
  log({ type: 'listening', pid: process.pid, addresses: witness.addresses, pairs: pairs.length })
  if (server) log({ type: 'probes', url: server.url })
}

function exitWithError(error: unknown): never {
  printError(reasonOf(error))
  process.exit(1)
}

/** Validates the arguments and the file. Throws a ConfigError that names the option or key. */
export function witnessSettings(args: readonly string[]): WitnessSettings | 'help' {
  const options = {
    config: { type: 'string' },
    quiet: { type: 'boolean', default: false },
  } as const
  const { config, quiet, help } = parseFlags(args, options, { allowPositionals: false }).values
  if (help) return 'help'
  if (config === undefined) throw new ConfigError('--config', 'missing --config FILE')
  const settings = readSettings(config, checkFile)
  return { ...settings, quiet: quiet || settings.quiet }
}

function checkFile(written: SettingsObject, warn: Warn): WitnessSettings {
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
  if (secrets.length > 0 || exposed === undefined) return { name, secrets }
  const cause = `the witness listens on ${exposed.host}, which is not loopback`
  throw new ConfigError(`${key}.secret`, `${key}.secret is required because ${cause}`)
}
