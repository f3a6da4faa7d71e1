/** A state and an error as a developer wants to read them. */

import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import { reasonOf } from '../../api/errors.js'
import type { ServiceState } from '../../service/replicated/handlers.js'

const maxEntries = 100
const maxCharacters = 200_000
const ownUrl = new URL('../..', import.meta.url)
const foreignPlaces = [ownUrl.href, fileURLToPath(ownUrl), 'node:', '<anonymous>)', '(index ']

interface Rows {
  readonly size: number
  range(options: { readonly limit: number }): Iterable<readonly [key: unknown, row: unknown]>
}

const show = (value: unknown): string =>
  inspect(value, { depth: 8, maxArrayLength: maxEntries, maxStringLength: 1_000 })

function showTable([name, rows]: readonly [string, Rows]): string {
  const lines = Array.from(
    rows.range({ limit: maxEntries }),
    ([key, row]) => `${show(key)} => ${show(row)}`,
  )
  if (rows.size > maxEntries) lines.push(`... ${rows.size - maxEntries} more`)
  return [`${name} (${rows.size})`, ...lines].join('\n').replaceAll('\n', '\n  ')
}

/** Never throws, although a row's `migrate` or a class's own inspection may. */
export function stateText({ state, rows }: ServiceState<unknown>): string {
  try {
    const text = rows ? Object.entries<Rows>(Object(state)).map(showTable).join('\n') : show(state)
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
