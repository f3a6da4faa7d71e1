/** Reads a file to import, more than once and in pieces, as editors and spreadsheets save it. */

import { randomBytes } from 'node:crypto'
import type { Stats } from 'node:fs'
import { type FileHandle, open, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ErrorCode, PairError, reasonOf } from '../../api/errors.js'
import { encodingProblem, utf16Order } from '../../config/encoding.js'
import { attempt } from '../../util/attempt.js'

const pieceBytes = 262_144
/** Valid text has no NUL. */
const invalidMark = '\0'

/** An import has stopped at this line. */
export class LineError extends PairError {
  readonly line: number

  constructor(line: number, problem: string, code: ErrorCode = 'ERR_HOTPAIR_IMPORT') {
    super(code, `line ${line}: ${problem}`)
    this.line = line
  }
}

export function countLines(text: string): number {
  let count = 0
  for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) count += 1
  return count
}

export class TextFile {
  /** How much of it the last call of `read` has yielded. */
  position = 0
  readonly stats: Stats
  readonly #handle: FileHandle

  private constructor(handle: FileHandle, stats: Stats) {
    this.#handle = handle
    this.stats = stats
  }

  /** `-` is standard input. Rejects with `ERR_HOTPAIR_IMPORT`. */
  static async open(path: string): Promise<TextFile> {
    try {
      // Opening a pipe could block.
      if (path !== '-' && !(await stat(path)).isFile())
        throw new Error('it must be a regular file, or - for standard input')
      const handle = await (path === '-' ? spool(process.stdin) : open(path))
      return new TextFile(handle, await handle.stat())
    } catch (cause) {
      throw new PairError('ERR_HOTPAIR_IMPORT', `${path} cannot be read: ${reasonOf(cause)}`, {
        cause,
      })
    }
  }

  /**
   * Yields whole lines, each ending with a line feed. If the first line ends with only that, carriage
   * returns stay, because they may be text. A line must not exceed `maxLength`; `onTooLong` may throw a better error.
   */
  async *read(
    maxLength: number,
    onTooLong?: (start: string, line: number) => void,
  ): AsyncGenerator<string> {
    let [rest, line] = ['', 1]
    let ends: RegExp | null | undefined
    for await (const piece of this.#pieces()) {
      if (ends === undefined) ends = lineEndsOf(piece)
      const text = ends ? (rest + piece).replace(ends, '\n') : rest + piece
      const invalidAt = text.indexOf(invalidMark)
      if (invalidAt >= 0)
        throw new LineError(line + countLines(text.slice(0, invalidAt)), `it ${encodingProblem}`)
      const end = text.lastIndexOf('\n') + 1
      rest = text.slice(end)
      line += countLines(text)
      if (end > 0) yield text.slice(0, end)
      if (rest.length <= maxLength) continue
      onTooLong?.(rest, line)
      throw new LineError(line, 'it exceeds limits.rowBytes', 'ERR_HOTPAIR_ROW_TOO_LARGE')
    }
    if (rest !== '') yield `${rest.replace(/\r$/, '')}\n`
  }

  close(): Promise<void> {
    return this.#handle.close()
  }

  /** Invalid bytes become `invalidMark`. */
  async *#pieces(): AsyncGenerator<string> {
    const buffer = Buffer.allocUnsafe(pieceBytes)
    let decoder: InstanceType<typeof TextDecoder> | undefined
    for (let position = 0; position < this.stats.size;) {
      const { bytesRead } = await this.#handle.read(buffer, 0, pieceBytes, position)
      const { size, mtimeMs } = await this.#handle.stat()
      if (bytesRead === 0 || size !== this.stats.size || mtimeMs !== this.stats.mtimeMs)
        throw new PairError('ERR_HOTPAIR_IMPORT', 'the file has changed during the import')
      const bytes = buffer.subarray(0, bytesRead)
      decoder ??= new TextDecoder(encodingOf(bytes), { fatal: true })
      position += bytesRead
      this.position = position
      const text = attempt(() => decoder?.decode(bytes, { stream: position < size }))
      // The piece may begin within a valid character.
      yield text ??
        new TextDecoder(decoder.encoding)
          .decode(bytes)
          .replace(/(?<=[^\ufffd])\ufffd|$/, invalidMark)
    }
  }
}

/** Those to replace by a line feed. A lone carriage return ends lines only if it ends the first. */
function lineEndsOf(start: string): RegExp | null {
  // A header may have a line break within quotes.
  const [first = ''] = start.replace(/^"[^"]*"|(?<=[,;|\t])"[^"]*"/g, 'x').split('\n', 1)
  if (/\r[^\r]/.test(first)) return /\r\n?/g
  return first.endsWith('\r') || !start.includes('\n') ? /\r{1,2}\n/g : null
}

/** Copies standard input to a file that only this process can reach. */
async function spool(input: AsyncIterable<Uint8Array>): Promise<FileHandle> {
  const path = join(tmpdir(), `hotpair-import-${randomBytes(8).toString('hex')}`)
  const handle = await open(path, 'wx+', 0o600)
  await rm(path)
  // Under Yarn's Plug'n'Play, `writeFile` takes no iterable.
  for await (const chunk of input) await handle.appendFile(chunk)
  return handle
}

function encodingOf(start: Buffer): string {
  if (/^(504b0304|d0cf11e0|1f8b)/.test(start.toString('hex', 0, 4)))
    throw new PairError(
      'ERR_HOTPAIR_IMPORT',
      'the file is a workbook or an archive; save it as CSV, or unpack it',
    )
  const order = utf16Order(start)
  return order === undefined ? 'utf-8' : order === 'big' ? 'utf-16be' : 'utf-16le'
}
