/** `hotpair backup` and `hotpair restore`: copy a member's storage to one file, and back. */

import { randomBytes } from 'node:crypto'
import { existsSync, rmSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { openStorage, storageOptionsOf } from '../../member/storage.js'
import { counted, percent, size } from '../../operator/text/format.js'
import type { StoragePlace } from '../../ports/storage.js'
import { backUp, restore } from '../../store/backup.js'
import { incarnationOf } from '../../util/branded.js'
import { commonFlags, parseFlags, parseOrExit } from '../args.js'
import { print, printError, printJson } from '../output.js'
import { createFolder } from '../partitions/folder.js'
import { localMemberSettings } from '../partitions/settings.js'

const optionsUsage = `options:
  --config FILE  The settings of a member on this host, with "storage"
  --partition N  The partition, if FILE is a partitions file
  --host NAME    This host's name in that file (default: the system's host name)
  --json         Print one line of JSON: { "path", "folder", "frames", "bytes" }`

const backupUsage = `usage: hotpair backup BACKUP --config FILE [--json]

Copy a member's stored state to the new file BACKUP, and verify every checksum. The pair may be
running, and does not pause.

${optionsUsage}

example:
  hotpair backup /backups/line-4.hotpair --config a.jsonc

exit codes:
  0  the backup is complete
  1  BACKUP exists or cannot be written, or the stored state is missing or damaged
  2  invalid arguments or settings`

const restoreUsage = `usage: hotpair restore BACKUP --config FILE [--json]

Copy BACKUP into the empty storage folder of a stopped member. The pair continues from it under a new
history, unless the peer has a newer state. To go back in time, empty both folders first.

${optionsUsage}

example:
  hotpair restore /backups/line-4.hotpair --config a.jsonc

exit codes:
  0  the state is restored
  1  the folder is not empty or is in use, or BACKUP is missing, damaged or of another pair
  2  invalid arguments or settings`

/** Lets a running member write what it had accepted when the command began. */
const flushWaitMs = 250
const progressEveryMs = 100

interface Options {
  readonly path: string
  readonly place: StoragePlace
  readonly isPartition: boolean
  readonly isJson: boolean
}

type Copy = (
  options: Options,
  onProgress: (bytes: number, total: number) => void,
) => Promise<number>

export function backupCommand(args: readonly string[]): Promise<void> {
  return runCopy(args, backupUsage, 'backed up', async ({ path, place }, onProgress) => {
    if (existsSync(path)) throw new Error(`${path} already exists; nothing was written`)
    const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`
    for (const signal of ['SIGINT', 'SIGTERM'] as const) {
      process.once(signal, () => {
        rmSync(temporary, { force: true })
        process.kill(process.pid, signal)
      })
    }
    await sleep(flushWaitMs)
    return (await backUp(place, { path, temporary }, onProgress)).frames
  })
}

export function restoreCommand(args: readonly string[]): Promise<void> {
  return runCopy(
    args,
    restoreUsage,
    'restored',
    async ({ path, place, isPartition }, onProgress) => {
      if (!statSync(path).isFile()) throw new Error(`${path} is not a file`)
      if (isPartition) createFolder(dirname(place.folder))
      const lock = await openStorage(place, async () => {})
      return (await restore(place, path, onProgress).finally(() => lock.close())).frames
    },
  )
}

async function runCopy(args: readonly string[], usage: string, verb: string, copy: Copy) {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { path, place, isJson } = options
  const progress = new ProgressLine()
  try {
    const frames = await copy(options, progress.show).finally(() => progress.clear())
    const { size: bytes } = statSync(path)
    if (isJson) printJson({ path, folder: place.folder, frames, bytes })
    else print(`${verb} a state of ${counted(frames, 'frame')}: ${path} (${size(bytes)})`)
  } catch (error) {
    printError(`${reasonOf(error)}${isPairError(error) ? ` (${error.code})` : ''}`)
    process.exitCode = 1
  }
}

function parseOptions(args: readonly string[]): Options | 'help' {
  const options = {
    config: { type: 'string' },
    partition: { type: 'string' },
    host: { type: 'string' },
    ...commonFlags,
  } as const
  const { values, positionals } = parseFlags({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const [path, ...others] = positionals
  if (path === undefined || others.length > 0) {
    throw new ConfigError('backup', `expected one backup file, got ${positionals.length}`)
  }
  if (values.config === undefined) throw new ConfigError('--config', 'missing --config FILE')
  const place = storageOptionsOf(
    localMemberSettings(values.config, values).config,
    incarnationOf(1n),
  )
  if (place === undefined) throw new ConfigError('storage', `${values.config} has no "storage"`)
  return {
    path: resolve(path),
    place,
    isPartition: values.partition !== undefined,
    isJson: values.json,
  }
}

/** One line on standard error that is rewritten in place, if that is a terminal. */
class ProgressLine {
  #shownAt = 0

  readonly show = (bytes: number, totalBytes: number): void => {
    if (!process.stderr.isTTY || Date.now() - this.#shownAt < progressEveryMs) return
    this.#shownAt = Date.now()
    process.stderr.write(`\r${percent(bytes / totalBytes)} of ${size(totalBytes)}\x1b[K`)
  }

  clear(): void {
    if (this.#shownAt > 0) process.stderr.write('\r\x1b[K')
  }
}
