/** Reads a file to import, more than once and in pieces, as editors and spreadsheets save it. */

import type { Stats } from 'node:fs'
import { type FileHandle, open, stat } from 'node:fs/promises'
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

  /** Rejects with `ERR_HOTPAIR_IMPORT`. */
  static async open(path: string): Promise<TextFile> {
    try {
      // Opening a pipe could block.
      if (!(await stat(path)).isFile())
        throw new Error('it must be a regular file, because it is read twice')
      const handle = await open(path)
      return new TextFile(handle, await handle.stat())
    } catch (cause) {
      throw new PairError('ERR_HOTPAIR_IMPORT', `${path} cannot be read: ${reasonOf(cause)}`, {
        cause,
      })
    }
  }

  /**
   * Yields whole lines, each ending with a line feed, whatever it has in the file. A line must not
   * exceed `maxLength`.
   */
  async *read(maxLength: number): AsyncGenerator<string> {
    let [rest, line] = ['', 1]
    let ends: RegExp | undefined
    for await (const piece of this.#pieces()) {
      // A lone carriage return ends lines only if it ends the first.
      ends ??= /\r[^\r]/.test(piece.split('\n', 1).join()) ? /\r\n?/g : /\r{1,2}\n/g
      const text = (rest + piece).replace(ends, '\n')
      const invalidAt = text.indexOf(invalidMark)
      if (invalidAt >= 0)
        throw new LineError(line + countLines(text.slice(0, invalidAt)), `it ${encodingProblem}`)
      const end = text.lastIndexOf('\n') + 1
      rest = text.slice(end)
      line += countLines(text)
      if (end > 0) yield text.slice(0, end)
      if (rest.length > maxLength)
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
    for (this.position = 0; this.position < this.stats.size; ) {
      const { bytesRead } = await this.#handle.read(buffer, 0, pieceBytes, this.position)
      const { size, mtimeMs } = await this.#handle.stat()
      if (bytesRead === 0 || size !== this.stats.size || mtimeMs !== this.stats.mtimeMs)
        throw new PairError('ERR_HOTPAIR_IMPORT', 'the file has changed during the import')
      const bytes = buffer.subarray(0, bytesRead)
      decoder ??= new TextDecoder(encodingOf(bytes), { fatal: true })
      this.position += bytesRead
      const text = attempt(() => decoder?.decode(bytes, { stream: this.position < size }))
      // The piece may begin within a valid character.
      yield text ??
        new TextDecoder(decoder.encoding)
          .decode(bytes)
          .replace(/(?<=[^\ufffd])\ufffd|$/, invalidMark)
    }
  }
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
