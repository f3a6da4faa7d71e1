/** A state, a call and an error as a developer wants to read them. */

import { fileURLToPath } from 'node:url'
import { reasonOf } from '../../api/errors.js'
import { labelOf } from '../../api/program.js'
import type { CallTrace } from '../../service/gateway/tracing.js'
import type { ServiceState } from '../../service/replicated/handlers.js'
import { maxEntries, objectText } from './object-text.js'

const maxCharacters = 200_000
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
