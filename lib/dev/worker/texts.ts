/** A state, a call, an output and an error as a developer wants to read them. */

import { isUtf8 } from 'node:buffer'
import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import { reasonOf } from '../../api/errors.js'
import type { Output } from '../../api/output.js'
import { labelOf } from '../../api/program.js'
import type { CallTrace, CallValues } from '../../service/gateway/tracing.js'
import type { ServiceState } from '../../service/replicated/handlers.js'
import { maxEntries, objectText } from './object-text.js'

const maxCharacters = 200_000
const maxValueCharacters = 200
const ownUrl = new URL('../..', import.meta.url)
const foreignPlaces = [ownUrl.href, fileURLToPath(ownUrl), 'node:', '<anonymous>)', '(index ']

interface Rows {
  readonly size: number
  range(options: { readonly limit: number }): Iterable<readonly [key: unknown, row: unknown]>
}

function showTable([name, rows]: readonly [string, Rows]): string {
  const lines = Array.from(
    rows.range({ limit: maxEntries }),
    ([key, row]) => `${objectText(key)} => ${objectText(row)}`,
  )
  if (rows.size > maxEntries) lines.push(`... ${rows.size - maxEntries} more`)
  return [`${name} (${rows.size})`, ...lines].join('\n').replaceAll('\n', '\n  ')
}

/** Never throws, although a row's `migrate` or a class's own inspection may. */
export function stateText({ state, rows }: ServiceState<unknown>): string {
  try {
    const text = rows
      ? Object.entries<Rows>(Object(state)).map(showTable).join('\n')
      : objectText(state)
    return text.length > maxCharacters ? `${text.slice(0, maxCharacters)}\n...` : text
  } catch (error) {
    return `The state cannot be shown: ${reasonOf(error)}`
  }
}

/** The message, and the application's part of the stack of its first cause. */
export function errorText(error: unknown): string {
  let origin = error
  for (let left = 8; left > 0 && origin instanceof Error && origin.cause instanceof Error; left--)
    origin = origin.cause
  const isFrame = (line: string) => line.startsWith('    at ')
  const frames = origin instanceof Error ? String(origin.stack).split('\n').filter(isFrame) : []
  const message = reasonOf(error)
  return [...message.split('\n'), ...frames.filter((line) => !message.includes(line))]
    .filter((line) => !isFrame(line) || !foreignPlaces.some((place) => line.includes(place)))
    .join('\n')
}

export function callText({ kind, name, caller, startTime, durationMs, error }: CallTrace): string {
  const time = new Date(startTime).toTimeString().slice(0, 8)
  const by = caller === undefined ? '' : ` by ${JSON.stringify(caller)}`
  const failure = error ? `, failed with ${error.declared ?? error.code}` : ''
  return `${time} ${labelOf({ kind, name })}${by}: ${durationMs.toFixed(1)} ms${failure}`
}

export function valuesText({ error }: CallTrace, { args, result }: CallValues): string {
  const options = { breakLength: Infinity, compact: true, depth: 3, maxArrayLength: 20 }
  const show = (value: unknown) => shortened(inspect(value, options))
  return `(${args === undefined ? '' : show(args)}) => ${error ? shortened(error.message) : show(result)}`
}

export function outputText({ channel, data, isRepeat }: Output): string {
  const bytes = Buffer.from(data)
  const text = isUtf8(bytes) ? JSON.stringify(bytes.toString()) : `hex ${bytes.toString('hex')}`
  return `output to ${JSON.stringify(channel)}${isRepeat ? ', a repeat' : ''}: ${shortened(text)}`
}

function shortened(text: string): string {
  return text.length > maxValueCharacters ? `${text.slice(0, maxValueCharacters)}...` : text
}
