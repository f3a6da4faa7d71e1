/** Escapes text from files, peers and applications before it reaches a terminal or a text log. */

/** Control characters, line separators, and the controls that reorder displayed text. */
const unsafe = /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu

/** `text` as one line. The escapes are those of JSON, so a line of JSON keeps its value. */
export function printable(text: string): string {
  return text.replace(unsafe, (found) =>
    found < ' '
      ? JSON.stringify(found).slice(1, -1)
      : `\\u${found.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/** Keeps the lines of a stack trace, indented so that none can pass for a log entry. */
export function printableBlock(text: string): string {
  return text
    .split(/\r?\n/)
    .map(printable)
    .join('\n')
    .replace(/\n(?!\n| {4}at )/g, '\n  ')
}

/** A copy of plain data with every string escaped, to be laid out as a report. */
export function printableData<Data>(data: Data): Data {
  // Only strings are replaced, by strings, so the type is unchanged.
  return escapeStrings(data) as Data
}

function escapeStrings(value: unknown): unknown {
  if (typeof value === 'string') return printable(value)
  if (Array.isArray(value)) return value.map(escapeStrings)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, each]) => [printable(key), escapeStrings(each)]),
  )
}
