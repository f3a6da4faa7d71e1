/**
 * Writes orphan reports: the frames that were discarded when this member's state was superseded.
 * A report is an NDJSON file with a header line and one line per frame and output, so that a person
 * or a program can resubmit the inputs. Bytes are base64, and times are Unix time in milliseconds.
 *
 * A report may be the only copy of its frames. It is complete once it has its final name, and
 * durable before it is announced. Reports are never overwritten or deleted, so their number is
 * limited.
 */

import { type FileHandle, readdir, unlink } from 'node:fs/promises'
import { join } from 'node:path'
import type { OrphanedFrame, Orphans } from '../api/events.js'
import type { MemberId } from '../util/branded.js'
import { type Files, systemFiles } from './atomic-file.js'
import { fileStem } from './file-name.js'
import { createFile, ensureFolder, syncFile } from './own-folder.js'

export interface OrphanReportsOptions {
  readonly folder: string
  readonly pair: string
  readonly member: MemberId
  /** Replaced in tests. Default: the real file system. */
  readonly files?: Pick<Files, 'rename' | 'sync'>
}

const suffix = '.ndjson'
/** Per member and folder: about 2 GiB in total at the default size limit of a report. */
export const maxReports = 100
/** Characters per write. Building one chunk blocks the event loop for well under a millisecond. */
const chunkLength = 65_536

/**
 * Writes a report of `orphans`, found at `at` (Unix time in ms), and resolves with its path. If the
 * content cannot be written, it removes the partial file and rejects.
 */
export async function writeOrphanReport(
  { folder, pair, member, files = systemFiles }: OrphanReportsOptions,
  orphans: Orphans,
  at: number,
): Promise<string> {
  await ensureFolder(folder)
  const prefix = `${fileStem(pair, member)}.orphans-`
  const names = await readdir(folder)
  const count = names.filter((name) => name.startsWith(prefix) && name.endsWith(suffix)).length
  if (count >= maxReports) {
    throw new Error(`the folder already holds ${count} reports; move the processed ones elsewhere`)
  }
  const path = join(folder, `${prefix}${at}${suffix}`)
  const tempPath = `${path}.new`
  const file = await createFile(tempPath)
  try {
    await writeLines(file, reportLines({ pair, member, at }, orphans))
    await syncFile(file)
  } catch (error) {
    await file.close()
    await unlink(tempPath)
    throw error
  }
  await file.close()
  await files.rename(tempPath, path)
  await files.sync(folder)
  return path
}

async function writeLines(file: FileHandle, lines: Iterable<string>): Promise<void> {
  let chunk = ''
  for (const line of lines) {
    chunk += `${line}\n`
    if (chunk.length < chunkLength) continue
    await file.appendFile(chunk)
    chunk = ''
  }
  // Unlike `write`, `appendFile` does not accept a partial write on a full disk.
  await file.appendFile(chunk)
}

/** Generates lines lazily, because in base64 they are a third larger than the data itself. */
function* reportLines(
  { pair, member, at }: { readonly pair: string; readonly member: MemberId; readonly at: number },
  { history, epoch, frameCount, frames }: Orphans,
): Generator<string> {
  const origin = { pair, member, at, history, epoch }
  yield JSON.stringify({ type: 'report', version: 1, ...origin, frameCount, listed: frames.length })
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
