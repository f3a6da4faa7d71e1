/**
 * `hotpair witness`: runs the built-in arbiter.
 *
 * SIGTERM and SIGINT finish pending writes before the process exits. SIGKILL is safe too, because
 * every acknowledged record is already on disk.
 */

import { statfs } from 'node:fs/promises'
import { setFlagsFromString } from 'node:v8'
import { ConfigError, reasonOf } from '../../api/errors.js'
import { blockingWitnessFiles, witnessFiles } from '../../arbiter/witness/files.js'
import { lockFolder } from '../../arbiter/witness/folder.js'
import { Witness } from '../../arbiter/witness/witness.js'
import { systemDisk } from '../../files/disk.js'
import { commandAddressWaitMs, waitForOwnAddress } from '../../member/own-address.js'
import { loadBinding, requireServerPlatform } from '../../native/load.js'
import { checkProcess, serveChecks } from '../../operator/probes.js'
import { systemClock } from '../../runtime/clock.js'
import { attempt } from '../../util/attempt.js'
import { parseFlags, parseOrExit } from '../args.js'
import { readSettings } from '../config-file.js'
import { ignoreOutputErrors, printError, printJson, printWarning } from '../output.js'
import { onStop } from '../signals.js'
import { checkWitnessFile, type WitnessSettings } from '../witness-file.js'

const usage = `usage: hotpair witness --config FILE [--quiet] [--json]

Run the built-in arbiter for one or more pairs. Each event is logged as a line of JSON.

options:
  --config FILE  JSON file with "listen" (host:port), "folder" (absolute path) and "pairs", which
                 maps the name of each pair to its { "secret" } or { "secretFile" }, and optionally
                 "tailBytes", the quota of its log tail for storage.copies: 2 (default 1 GiB).
                 "probes": { "listen" } serves /healthz and /readyz
  --quiet        Do not log events
  --json         No effect; the output is always JSON

example:
  hotpair witness --config /etc/hotpair/witness.json

exit codes:
  0  stopped by SIGTERM or SIGINT
  1  the address or the folder cannot be used
  2  invalid arguments or settings`

/** Resolves once the witness listens. Its sockets then keep the process alive. */
export async function witnessCommand(args: readonly string[]): Promise<void> {
  const settings = parseOrExit(() => witnessSettings(args), usage)
  if (settings === 'help') return console.log(usage)
  try {
    requireServerPlatform('a witness')
  } catch (error) {
    exitWithError(error)
  }
  const { listen, folder, pairs, probes, quiet } = settings
  const log = (event: object): void => {
    if (!quiet) printJson(event)
  }
  ignoreOutputErrors()
  // The buffers of a log tail are freed by minor collections, which a growing young generation makes rare.
  // Other runtimes lack the flag.
  attempt(() => setFlagsFromString('--semi-space-growth-factor=1'))
  const witness = new Witness({
    clock: systemClock,
    files: pairs.length === 1 && !probes ? blockingWitnessFiles : witnessFiles,
    folder,
    tails: {
      disk: systemDisk,
      crc32c: (data) => loadBinding().crc32c(data),
      freeBytes: () => statfs(folder).then(({ bavail, bsize }) => bavail * bsize),
    },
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
  const settings = readSettings(config, checkWitnessFile)
  return { ...settings, quiet: quiet || settings.quiet }
}
