/** Parses a settings file: one JSON object, with comments and trailing commas allowed. */

import { getNodeValue, parseTree, printParseErrorCode, visit } from 'jsonc-parser'
import { ConfigError } from '../api/errors.js'
import type { SettingsObject, Warn } from './check.js'
import { decodeText, encodingProblem } from './encoding.js'
import { maxFileBytes, readOptionFile } from './files.js'

/** The parser is recursive. Valid settings nest four levels deep. */
const maxDepth = 32
const syntax = { allowTrailingComma: true }

/** `key` is the option that names the file. Throws ConfigError. */
export function parseSettingsFile(
  { key, path }: { readonly key: string; readonly path: string },
  warn: Warn,
): SettingsObject {
  const { text: saved, isValid } = decodeText(readOptionFile(key, path, maxFileBytes.text))
  const text = saved.trimEnd()
  const fail = (problem: string): never => {
    throw new ConfigError(key, `the file ${path} ${problem}`)
  }
  if (text === '') fail('is empty')
  validate(text, (problem) => fail(isValid ? problem : `${problem}; it ${encodingProblem}`))
  const tree = parseTree(text, [], syntax)
  if (tree?.type !== 'object') return fail('must contain one JSON object')
  // The parser's objects have no prototype; their clones are ordinary objects.
  const given: SettingsObject = structuredClone(getNodeValue(tree))
  // Undecodable bytes in a comment change nothing.
  if (!isValid && JSON.stringify(given).includes('\ufffd'))
    warn(`the file ${path} ${encodingProblem}`)
  return given
}

/** Fails at the first syntax error or duplicate key, both of which the parser would ignore. */
function validate(text: string, fail: (problem: string) => never): void {
  const open: Set<string>[] = []
  const enter = (): void => {
    if (open.push(new Set()) > maxDepth) fail(`is nested more than ${maxDepth} levels deep`)
  }
  const leave = (): void => void open.pop()
  visit(
    text,
    {
      onObjectBegin: enter,
      onArrayBegin: enter,
      onObjectEnd: leave,
      onArrayEnd: leave,
      onObjectProperty(key, _offset, _length, line) {
        if (open.at(-1)?.has(key))
          fail(`has a duplicate key ${JSON.stringify(key)} at line ${line + 1}; remove one`)
        open.at(-1)?.add(key)
      },
      onError(code, offset, length, line, column) {
        const cause = syntaxCause(printParseErrorCode(code), text.slice(offset, offset + length))
        fail(`is not valid JSON: ${cause} at line ${line + 1}, column ${column + 1}`)
      },
    },
    syntax,
  )
}

/** Quotes only known words: any other `token` may be a secret. */
function syntaxCause(errorName: string, token: string): string {
  if (errorName !== 'InvalidSymbol') return errorName.replace(/\B[A-Z]/g, ' $&').toLowerCase()
  if (token.startsWith('#')) return 'a comment must begin with //'
  if (token.startsWith('```')) return 'remove the Markdown code fence'
  if (/^(NaN|Infinity|True|False|None|undefined)$/.test(token))
    return `${token} is not a JSON value`
  const invisible = /[\p{C}\p{Z}]/u.exec(token)?.[0].codePointAt(0)
  if (invisible === undefined) return 'keys and text need straight double quotes'
  return `invisible character U+${invisible.toString(16).toUpperCase().padStart(4, '0')}`
}
