/**
 * `hotpair witness`: keeps the records of pairs for their members, on a host of its own.
 *
 * It runs until it is ended by SIGTERM or SIGINT; what was begun is written first. Being killed
 * harms nothing: what it has acknowledged is on the disk.
 */

import { isAbsolute } from 'node:path'
import { ConfigError, reasonOf } from '../../api/errors.js'
import { type HeldFolder, holdFolder } from '../../arbiter/witness/folder.js'
import { Witness, type WitnessEvent, type WitnessPair } from '../../arbiter/witness/witness.js'
import { type Address, addressOf, isLoopback } from '../../config/addresses.js'
import { refuseUnknown, text, wrong, wrongKind } from '../../config/check.js'
import { systemClock } from '../../runtime/clock.js'
import { systemFiles } from '../../store/atomic-file.js'
import { callOrRefuse, flagsIn, helpFlag, jsonAnyway } from '../args.js'
import { readSettings, secretKeys, secretsOf, type Warn } from '../config-file.js'
import { print, printError } from '../output.js'
import { flag } from './unit.js'

const usage = `usage: hotpair witness --config FILE [--quiet] [--json]

  --config FILE  JSON: { "listen": "host:port", "folder": "/…", "pairs": { "name": { … } } };
                 for each pair "secret" (one, or two while it is changed) or "secretFile"
  --quiet        says nothing on standard output, where else each event is a line of JSON
  --json         changes nothing: it says JSON anyway

example:
  hotpair witness --config /etc/hotpair/witness.json

exit codes: 0 it was ended, 1 it cannot listen or use its folder, 2 the call or the file is wrong`

/** Runs until the process is ended. */
export async function witnessCommand(args: readonly string[]): Promise<void> {
  const settings = settingsOf(args)
  if (settings === 'help') console.log(usage)
  else await run(settings)
}

function settingsOf(args: readonly string[]): WitnessSettings | 'help' {
  return callOrRefuse(() => witnessSettings(args), usage)
}

async function run({ listen, folder, pairs, quiet }: WitnessSettings): Promise<void> {
  const tell = (event: object): void => {
    if (!quiet) print(JSON.stringify(event, bigintsAsText))
  }
  // Nobody has to listen to what it says.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
  const told = (event: WitnessEvent): void => tell(event)
  const parts = { clock: systemClock, files: systemFiles, folder, pairs, tell: told }
  const witness = new Witness(parts)
  const held = await open(witness, { listen, folder })
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.on(signal, () => void close(witness, held))
  }
  tell({ type: 'listening', pid: process.pid, addresses: witness.addresses, pairs: pairs.length })
}

async function open(
  witness: Witness,
  { listen, folder }: Pick<WitnessSettings, 'listen' | 'folder'>,
): Promise<HeldFolder> {
  try {
    const held = await holdFolder(folder)
    await witness.open(listen)
    return held
  } catch (error) {
    printError(reasonOf(error))
    return process.exit(1)
  }
}

async function close(witness: Witness, held: HeldFolder): Promise<void> {
  await witness.close()
  await held.release()
  process.exit(0)
}

/** Numbers of 64 and 128 bits as decimal text: no number of JSON holds them. */
export function bigintsAsText(_: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value
}

/* MERGED witness-settings.ts:
 * What `hotpair witness` is told, from its command line and its file, checked before anything is
 * opened.
 */

export interface WitnessSettings {
  readonly listen: readonly Address[]
  /** Where the records are kept; absolute. */
  readonly folder: string
  readonly pairs: readonly WitnessPair[]
  readonly quiet: boolean
}

const known: ReadonlySet<string> = new Set(['listen', 'folder', 'pairs', 'quiet'])
const pairKeys: ReadonlySet<string> = new Set(secretKeys)

/** Addresses of one host, and pairs: a few bytes of memory each, and two keys to compare with. */
const mostAddresses = 8
const mostPairs = 1_000

/**
 * The settings, or `'help'` where that is asked for.
 *
 * @throws ConfigError with a sentence that names the option or the key.
 */
export function witnessSettings(args: readonly string[]): WitnessSettings | 'help' {
  const flags = flagsOf(args)
  if (flags.help) return 'help'
  if (flags.config === undefined)
    throw new ConfigError('--config', 'nothing says what to witness: give --config FILE')
  const settings = readSettings(flags.config, ofFile)
  return { ...settings, quiet: flags.quiet || settings.quiet }
}

function flagsOf(args: readonly string[]) {
  const options = {
    config: { type: 'string' },
    quiet: { type: 'boolean', default: false },
    ...jsonAnyway,
    ...helpFlag,
  } as const
  return flagsIn({ args: [...args], options }).values
}

function ofFile(given: Readonly<Record<string, unknown>>, warn: Warn): WitnessSettings {
  refuseUnknown(given, known, '')
  const listen = listenOf(given['listen'])
  const folder = text('folder', given['folder'], 1, 4_096)
  if (!isAbsolute(folder)) throw wrong('folder', 'must be an absolute path', folder)
  const open = listen.find(({ host }) => !isLoopback(host))
  const pairs = pairsOf(given['pairs'], open, warn)
  return { listen, folder, pairs, quiet: flag('quiet', given['quiet']) }
}

function listenOf(given: unknown): readonly Address[] {
  const list: readonly unknown[] = Array.isArray(given) ? given : [given]
  if (list.length < 1 || list.length > mostAddresses)
    throw wrong('listen', `must have 1 to ${mostAddresses} addresses`, list.length)
  return list.map((each) => addressOf('listen', each))
}

function pairsOf(given: unknown, open: Address | undefined, warn: Warn): readonly WitnessPair[] {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw wrongKind('pairs', 'must be an object such as { "line-4": { "secretFile": … } }', given)
  const entries = Object.entries(given)
  if (entries.length < 1 || entries.length > mostPairs)
    throw wrong('pairs', `must name 1 to ${mostPairs} pairs`, entries.length)
  const pairs = entries.map((entry) => pairOf(entry, open, warn))
  const bare = pairs.find(({ secrets }) => secrets.length === 0)
  const secured = pairs.find(({ secrets }) => secrets.length > 0)
  if (bare === undefined || secured === undefined) return pairs
  throw new ConfigError(
    'pairs',
    `pairs.${secured.name} has a secret and pairs.${bare.name} has none: give each one, or none`,
  )
}

function pairOf(
  [name, parts]: [string, unknown],
  open: Address | undefined,
  warn: Warn,
): WitnessPair {
  const key = `pairs.${text('a name in pairs', name, 1, 64)}`
  if (typeof parts !== 'object' || parts === null || Array.isArray(parts))
    throw wrongKind(key, 'must be an object such as { "secretFile": "/etc/line-4/secret" }', parts)
  refuseUnknown(parts, pairKeys, `${key}.`)
  const secrets = secretsOf(`${key}.`, parts, warn)
  if (secrets.length > 0) return { name, secrets }
  if (open === undefined) return { name, secrets: [] }
  throw new ConfigError(
    `${key}.secret`,
    `${key}.secret is missing, and the witness listens on ${open.host}, which is not loopback: give it the secret of the pair`,
  )
}
