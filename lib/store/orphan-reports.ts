/**
 * Reports of what was lost when the state of this member gave way to another one: one file each,
 * a line of JSON for each frame and output, so that a person or a program can enter it again.
 *
 * The first line says what the report is of. Bytes are in base64, times in milliseconds since the
 * epoch. A report is whole as soon as it has its name, and once it is told of it outlives a power
 * cut: what it lists is nowhere else. None is ever written over or removed here, so there is a
 * most.
 */

import { type FileHandle, readdir, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import type { OrphanedFrame, Orphans } from '../api/events.js'
import type { MemberId } from '../util/branded.js'
import { type Files, systemFiles } from './atomic-file.js'
import { nameOfPair } from './file-name.js'
import { createFile, ownFolder } from './own-folder.js'

export interface OrphanReportsOptions {
  readonly folder: string
  readonly pair: string
  readonly member: MemberId
  /** How a report gets its name for certain. Default: by the file system of this host. */
  readonly files?: Pick<Files, 'rename' | 'sync'>
}

/** Reports of a member that a folder holds: at the default bound of each some 2 GiB. */
export const mostReports = 100
/** Characters that are written at once: what takes the event loop well below a millisecond. */
const pieceLength = 65_536

/**
 * Writes `orphans`, which were found at `at` (wall clock, ms), and returns the path of the report.
 * Rejects with the reason, and leaves nothing behind.
 */
export async function writeOrphanReport(
  { folder, pair, member, files = systemFiles }: OrphanReportsOptions,
  orphans: Orphans,
  at: number,
): Promise<string> {
  await ownFolder(folder)
  const prefix = `${nameOfPair(pair, member)}.orphans-`
  const names = await readdir(folder)
  const count = names.filter((name) => name.startsWith(prefix) && name.endsWith(suffix)).length
  if (count >= mostReports) {
    throw new Error(`there are ${count} reports already: move away what has been dealt with`)
  }
  const path = join(folder, `${prefix}${at}${suffix}`)
  const beside = `${path}.new`
  const file = await createFile(beside)
  try {
    await writeLines(file, linesOf({ pair, member, at }, orphans))
    await file.sync()
  } catch (error) {
    await file.close()
    await unlink(beside)
    throw error
  }
  await file.close()
  await files.rename(beside, path)
  await files.sync(folder)
  return path
}

const suffix = '.ndjson'

async function writeLines(file: FileHandle, lines: Iterable<string>): Promise<void> {
  let piece = ''
  for (const line of lines) {
    piece += `${line}\n`
    if (piece.length < pieceLength) continue
    await file.appendFile(piece)
    piece = ''
  }
  // All of it: `write` takes what there is room for, and is content.
  await file.appendFile(piece)
}

/** Each line when it is wanted: all of them would be a third longer than what they tell of. */
function* linesOf(
  { pair, member, at }: { readonly pair: string; readonly member: MemberId; readonly at: number },
  { history, epoch, frameCount, frames }: Orphans,
): Generator<string> {
  const of = { pair, member, at, history, epoch }
  yield JSON.stringify({ type: 'report', version: 1, ...of, frameCount, listed: frames.length })
  for (const frame of frames) {
    yield frameLine(frame)
    for (const { data, ...output } of frame.outputs) {
      const bytes = base64(data)
      yield JSON.stringify({ type: 'output', frameNo: frame.frameNo, ...output, data: bytes })
    }
  }
}

function frameLine({ frameNo, stamp, kind, source, seq, isTaken, data }: OrphanedFrame): string {
  const id = source === '' ? {} : { source, seq }
  return JSON.stringify({ type: 'frame', frameNo, stamp, kind, ...id, isTaken, data: base64(data) })
}

function base64(data: Uint8Array): string {
  return Buffer.from(data.buffer, data.byteOffset, data.byteLength).toString('base64')
}
