/** `hotpair backup` and `hotpair restore`: copy a member's storage or an archive to one file, and back. */

import { randomBytes } from 'node:crypto'
import { existsSync, rmSync, statSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { ConfigError, isPairError, PairError, reasonOf } from '../../api/errors.js'
import { describeTimeline, isoTime, unfinishedRuns } from '../../archive/read/choice.js'
import { readMoment } from '../../archive/read/moment.js'
import { shortIdOf } from '../../archive/timelines.js'
import { systemDisk } from '../../files/disk.js'
import { counted, dayAndTime, duration, percent, size } from '../../operator/text/format.js'
import { createFolder } from '../../partitions/folder.js'
import type { StoragePlace } from '../../ports/storage.js'
import { backUp, type Contents, restore, writeBackup } from '../../storage/backup.js'
import { openBackup } from '../../storage/backup-file.js'
import { openStorage, storageOptionsOf } from '../../storage/system.js'
import { incarnationOf } from '../../util/branded.js'
import { printable } from '../../util/printable.js'
import { parseFlags, parseOrExit } from '../args.js'
import {
  type ArchiveRequest,
  momentFlags,
  openArchiveAt,
  parseArchiveRequest,
} from '../backup/archive.js'
import { lastWrittenAt } from '../backup/folder-holder.js'
import { probeMember } from '../backup/probe.js'
import { missingFrames, type Warning } from '../backup/sync-check.js'
import type { MemberSettings } from '../member-config.js'
import { ProgressLine, print, printError, printJson, printWarning } from '../output.js'
import { localMemberSettings } from '../partitions-file.js'
import { beforeInterrupt } from '../signals.js'

const optionsUsage = `options:
  --config FILE      The settings of a member on this host, with "storage"
  --member ID        That member, if FILE serves both; as for 'hotpair run'
  --partition N      The partition, if FILE is a partitions file
  --host NAME        This host's name in that file (default: the system's host name)
  --json             Print one line of JSON: { "path", "folder", "frames", "bytes", "dataAt",
                     "ageMs", "warnings", ... }`

const backupUsage = `usage: hotpair backup BACKUP --config FILE [--require-current] [--json]
       hotpair backup BACKUP --from URL [--at TIME] [--json]

Copy a member's stored state to the new file BACKUP, verify every checksum, and print the time of
the data. The pair may be running, and does not pause. There is a warning unless the member is
running as primary or in-sync standby, with a disk that keeps up.

With --from, build BACKUP from an archive alone. --config then only checks the pair's name.

${optionsUsage}
  --require-current  Fail instead of warning, and write no file; for scheduled backups
  --from URL         The archive, as in "storage.archive"
  --at TIME          The moment to restore, such as 2027-01-05T09:41:00Z (default: the latest)
  --timeline ID      The timeline, if several have that moment; see 'hotpair archive'

example:
  hotpair backup /backups/line-4.hotpair --config a.jsonc

exit codes:
  0  the backup is complete, with or without a warning
  1  BACKUP exists or cannot be written, the stored state is missing or damaged, the archive lacks
     that moment, or --require-current is not met
  2  invalid arguments or settings`

const restoreUsage = `usage: hotpair restore BACKUP --config FILE [--json]

Copy BACKUP into the empty storage folder of a stopped member. The pair continues from it under a new
history, unless the peer has a newer state. To go back in time, empty both folders first.
With storage.copies: 2, it continues from the backup only once you force that member.

A restored pair runs its timers and effects. To only read a backup's tables, use 'hotpair rows'.

${optionsUsage}

example:
  hotpair restore /backups/line-4.hotpair --config a.jsonc

exit codes:
  0  the state is restored
  1  the folder is not empty or is in use, or BACKUP is missing, no backup, truncated, damaged, of a
     later format or of another pair
  2  invalid arguments or settings`

interface Options {
  readonly path: string
  readonly settings: MemberSettings
  readonly place: StoragePlace
  readonly isPartition: boolean
  readonly isJson: boolean
  readonly requiresCurrent: boolean
}

interface ArchiveOptions extends Pick<Options, 'path' | 'isJson'> {
  readonly archive: ArchiveRequest
  readonly pair: string | undefined
}

interface Outcome {
  readonly contents: Contents
  readonly warnings: readonly (
    | Warning
    | { readonly kind: 'snapshot' | 'damaged' | 'timeline'; readonly message: string }
  )[]
  /** Further keys of the JSON output. */
  readonly details?: Readonly<Record<string, string | number | null>>
  /** Follows the time of the data. */
  readonly remark?: string | undefined
}

type OnProgress = (bytes: number, total: number) => void

const commands = {
  backup: { usage: backupUsage, verb: 'backed up', copy: copyToBackup },
  restore: { usage: restoreUsage, verb: 'restored', copy: copyToFolder },
} as const

export function backupCommand(args: readonly string[]): Promise<void> {
  return runCopy('backup', args)
}

export function restoreCommand(args: readonly string[]): Promise<void> {
  return runCopy('restore', args)
}

function temporaryFor(path: string): string {
  if (existsSync(path)) throw new Error(`${path} already exists; nothing was written`)
  const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`
  beforeInterrupt(() => rmSync(temporary, { force: true }))
  return temporary
}

async function copyFromArchive(options: ArchiveOptions, onProgress: OnProgress): Promise<Outcome> {
  const { path, archive: request } = options
  const target = { path, temporary: temporaryFor(path) }
  const archive = await openArchiveAt(request.url, options.pair)
  const { pair, crc32c, timelines } = archive
  // A backup serves either member, and its heads are those of the archive.
  const head = {
    pair,
    member: 'a',
    incarnation: incarnationOf(1n),
    begunAt: 0,
    settings: {},
  } as const
  const place = { disk: systemDisk, folder: dirname(path), head, crc32c }
  const { result, timeline, damaged, mayLackCalls } = await readMoment(
    archive,
    request,
    (blocks, total) =>
      writeBackup(place, target, { blocks, onProgress: (bytes) => onProgress(bytes, total) }),
  )
  const others = timelines.filter((each) => each !== timeline && request.timeline === undefined)
  const choice = `this is the timeline ${describeTimeline(timeline)}; --timeline selects another: ${others.map(describeTimeline).join(', ')}`
  const effect = mayLackCalls
    ? "the backup may lack calls from before the moment, if a later primary's clock was behind"
    : 'the backup is complete without it'
  const warnings = [
    ...damaged.map((text) => ({ kind: 'damaged', message: `${text}; ${effect}` }) as const),
    ...(others.length > 0 ? [{ kind: 'timeline', message: choice } as const] : []),
    ...unfinishedRuns(archive, request.at).map(({ activeAt, last }) => {
      const message = `a restored pair has followed one that has recorded no clean stop; if the former was still running and the restored one is a copy, pass --at ${isoTime(activeAt)} --timeline ${shortIdOf(last)}`
      return { kind: 'timeline', message } as const
    }),
  ]
  const details = { url: request.url, pair, timeline: timeline.id }
  return {
    contents: result,
    warnings,
    details,
    remark: `the archive of ${pair} at ${isoTime(result.dataAt)}`,
  }
}

async function copyToBackup(options: Options, onProgress: OnProgress): Promise<Outcome> {
  const { path, place, settings, requiresCurrent } = options
  const { member } = place.head
  const temporary = temporaryFor(path)
  const { warning, status } = await probeMember(settings, place.folder)
  const writtenAt = lastWrittenAt(place.folder)
  const lastWrite = writtenAt === undefined ? undefined : `last written ${timeAndAge(writtenAt)}`
  const warnings: Warning[] = []
  const warn = (found: Warning) => {
    warnings.push(found)
    if (!requiresCurrent) return
    const text = `no backup was written: ${found.message}`
    throw new PairError('ERR_HOTPAIR_BACKUP_NOT_CURRENT', text)
  }
  if (warning !== undefined) warn(warning)
  const check = ({ frames }: Contents) => {
    const missing = (status?.counts.whole ?? 0) - frames
    if (warning === undefined && missing > 0) warn(missingFrames(member, missing))
  }
  const contents = await backUp(place, { path, temporary, check }, onProgress)
  const role = status?.role ?? null
  const remark = warnings.length > 0 ? lastWrite : `member ${member} is ${role ?? 'running'}`
  return { contents, warnings, details: { writtenAt: writtenAt ?? null, role }, remark }
}

async function copyToFolder(options: Options, onProgress: OnProgress): Promise<Outcome> {
  const { path, place, settings, isPartition } = options
  const file = await openBackup(place, path)
  if (isPartition) createFolder(dirname(place.folder))
  const lock = await openStorage(place, async () => {})
  const contents = await restore(place, file, onProgress).finally(() => lock.close())
  const message = `${path} is a snapshot of a storage folder and not a backup, so any logs that follow it were not restored; to include them, run hotpair backup on that folder and restore the result`
  const remark =
    settings.config.storage?.copies === 2
      ? `to give up all later calls and continue from it, start both members and force member ${place.head.member}`
      : undefined
  return { contents, warnings: contents.isSnapshot ? [{ kind: 'snapshot', message }] : [], remark }
}

async function runCopy(name: keyof typeof commands, args: readonly string[]): Promise<void> {
  const { usage, verb, copy } = commands[name]
  const options = parseOrExit(() => parseOptions(name, args), usage)
  if (options === 'help') return console.log(usage)
  const { path, isJson } = options
  const progress = new ProgressLine()
  try {
    const show: OnProgress = (bytes, total) =>
      progress.show(`${percent(bytes / total)} of ${size(total)}`)
    const copying = 'archive' in options ? copyFromArchive(options, show) : copy(options, show)
    const outcome = await copying.finally(() => progress.clear())
    const { contents, warnings, details, remark } = outcome
    const { frames, dataAt } = contents
    const { size: bytes } = statSync(path)
    for (const { message } of warnings) printWarning(message)
    const folder = 'place' in options ? options.place.folder : null
    const facts = { path, folder, frames, bytes, dataAt, ageMs: ageOf(dataAt) }
    if (isJson) return printJson({ ...facts, ...details, warnings })
    print(
      `${verb} a state of ${counted(frames, 'frame')}: ${path} (${size(bytes)})`,
      `data as of ${timeAndAge(dataAt)}${remark === undefined ? '' : `; ${remark}`}`,
    )
  } catch (error) {
    printError(printable(`${reasonOf(error)}${isPairError(error) ? ` (${error.code})` : ''}`))
    process.exitCode = 1
  }
}

/** Pair time may be ahead of this host's clock. */
function ageOf(at: number): number {
  return Math.max(0, Date.now() - at)
}

function timeAndAge(at: number): string {
  return `${dayAndTime(at)} (${duration(ageOf(at))} ago)`
}

function parseOptions(
  name: keyof typeof commands,
  args: readonly string[],
): Options | ArchiveOptions | 'help' {
  const { values, positionals } = parseFlags(args, {
    config: { type: 'string' },
    partition: { type: 'string' },
    member: { type: 'string' },
    host: { type: 'string' },
    'require-current': { type: 'boolean', default: false },
    from: { type: 'string' },
    ...momentFlags,
  })
  if (values.help) return 'help'
  const requiresCurrent = values['require-current']
  if (requiresCurrent && name === 'restore') {
    throw new ConfigError('--require-current', '--require-current applies only to hotpair backup')
  }
  const [path, ...others] = positionals
  if (path === undefined || others.length > 0) {
    throw new ConfigError('backup', `expected one backup file, got ${positionals.length}`)
  }
  if (values.from !== undefined && name === 'backup' && !requiresCurrent) {
    const archive = parseArchiveRequest('--from', { ...values, url: values.from })
    const pair = values.config && localMemberSettings(values.config, values).config.pair
    return { path: resolve(path), isJson: values.json, archive, pair }
  }
  if ((values.from ?? values.at ?? values.timeline) !== undefined) {
    const text =
      "--from, --at and --timeline apply only to 'hotpair backup BACKUP --from URL', without --require-current"
    throw new ConfigError('--from', text)
  }
  if (values.config === undefined) throw new ConfigError('--config', 'missing --config FILE')
  const settings = localMemberSettings(values.config, values)
  const place = storageOptionsOf(settings.config, incarnationOf(1n))
  if (place === undefined) throw new ConfigError('storage', `${values.config} has no "storage"`)
  return {
    path: resolve(path),
    settings,
    place,
    isPartition: values.partition !== undefined,
    isJson: values.json,
    requiresCurrent,
  }
}
