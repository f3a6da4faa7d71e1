/**
 * Loads the records that the source replays, from a JSON array or NDJSON (one JSON value a line).
 *
 * Each record becomes one line of compact JSON, the form in which it is sent. The default records
 * are the 200,000 flights in the npm package vega-datasets.
 */

import { reasonOf } from '#lib/api/errors.js'
import { decodeText, encodingProblem } from '#lib/config/encoding.js'
import { readBounded } from '#lib/config/files.js'
import { printable } from '#lib/util/printable.js'

/** The default size limit of `receive`. */
const maxBytes = 1024 * 1024
/** The whole file becomes one string, and V8 has none longer than 512 MiB. */
const maxFileBytes = 511 * maxBytes

/** The location of the default records. */
export function flights(): URL {
  return new URL('../data/flights-200k.json', import.meta.resolve('vega-datasets'))
}

/** Returns each record of `file` as one line of JSON. Errors name the file and the record. */
export function loadRecords(file: string | URL): string[] {
  const { text, isValid } = decodeText(readBounded(file, maxFileBytes))
  if (!isValid) throw new Error(`${file} ${encodingProblem}`)
  const records = parseRecords(text, String(file))
  if (records.length === 0) throw new Error(`${file} contains no records`)
  const tooLarge = records.findIndex((record) => Buffer.byteLength(record) > maxBytes)
  if (tooLarge >= 0) throw new Error(`record ${tooLarge + 1} of ${file} is larger than 1 MiB`)
  return records
}

/** Splits `text` into records. `name` identifies the input in error messages. */
export function parseRecords(text: string, name: string): string[] {
  const lines = text.trimEnd().split(/\r\n?|\n/)
  const first = lines.findIndex((line) => line.trim() !== '')
  const start = lines[first]?.trim() ?? ''
  // A line that is a whole array, with more lines after it, is one record.
  if (start.startsWith('[') && (first === lines.length - 1 || !isJson(start))) {
    return elementsOf(compact(text, name))
  }
  return lines.flatMap((line, index) =>
    line.trim() === '' ? [] : [compact(line, `line ${index + 1} of ${name}`)],
  )
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text)
    return true
  } catch {
    return false
  }
}

const stringOrTrailingComma = /("[^"\\]*(?:\\.[^"\\]*)*")|,(?=\s*(?:[\]}]|$))/g
const stringOrSpace = /("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g

/** Edits the text, because parsing and serializing would round numbers such as 64-bit ids. */
function compact(text: string, name: string): string {
  const json = /,\s*([\]}]|$)/.test(text) ? text.replace(stringOrTrailingComma, '$1') : text
  try {
    JSON.parse(json.trim())
  } catch (cause) {
    throw new Error(`${name} is not valid JSON: ${printable(reasonOf(cause))}`, { cause })
  }
  return /\s/.test(json) ? json.replace(stringOrSpace, '$1') : json
}

/** The text of each element of a valid, compact JSON array. */
function elementsOf(json: string): string[] {
  const elements: string[] = []
  let start = 1
  let depth = 0
  let isInString = false
  for (let at = 1; at < json.length - 1; at += 1) {
    const char = json[at]
    if (char === '\\') at += 1
    else if (char === '"') isInString = !isInString
    else if (isInString) continue
    else if (char === '[' || char === '{') depth += 1
    else if (char === ']' || char === '}') depth -= 1
    else if (char === ',' && depth === 0) {
      elements.push(json.slice(start, at))
      start = at + 1
    }
  }
  return json === '[]' ? [] : [...elements, json.slice(start, -1)]
}
