/** Splits a file of JSON Lines into batches of records. */

import type { FileBatch, ReadOptions } from './batches.js'
import { LineError, type TextFile } from './text-file.js'

export async function* readJsonLines(
  file: TextFile,
  { maxLength, keys }: ReadOptions,
): AsyncGenerator<FileBatch> {
  let line = 0
  const checkStart = (text: string, at: number) => {
    if (!text.trimStart().startsWith('[')) return
    const problem =
      "it begins an array, but JSON Lines have one object on each line; convert it with jq -c '.[]'"
    throw new LineError(at, problem)
  }
  for await (const text of file.read(maxLength, checkStart)) {
    const [records, lines]: [string[], number[]] = [[], []]
    for (const each of text.slice(0, -1).split('\n')) {
      const json = each.trim()
      line += 1
      if (json === '') continue
      checkStart(json, line)
      records.push(json)
      lines.push(line)
    }
    yield { records, lines, keys }
  }
}
