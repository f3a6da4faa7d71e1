/**
 * The file of settings that a command is given: one JSON object, in which comments may stand, read
 * whole before anything is opened; a wrong value is named with the file that it stands in.
 */

import { readFileSync } from 'node:fs'
import { ConfigError, reasonOf } from '../errors.js'

/**
 * What `check` makes of the object in the file at `path`.
 *
 * @throws ConfigError that names the file.
 */
export function readSettings<Settings>(
  path: string,
  check: (given: Readonly<Record<string, unknown>>) => Settings,
): Settings {
  const given = parsed(path)
  try {
    return check(given)
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    throw new ConfigError(error.key, `in ${path}: ${error.message}`)
  }
}

function parsed(path: string): Readonly<Record<string, unknown>> {
  let text = ''
  let settings: unknown
  try {
    text = withoutComments(readFileSync(path, 'utf8'))
    settings = JSON.parse(text)
  } catch (error) {
    const says =
      error instanceof SyntaxError
        ? `is no JSON: ${syntaxFault(text, error.message)}`
        : `cannot be read: ${reasonOf(error)}`
    throw new ConfigError('--config', `the file ${path} ${says}`)
  }
  if (typeof settings !== 'object' || settings === null || Array.isArray(settings))
    throw new ConfigError('--config', `the file ${path} must hold one JSON object`)
  refuseSaidTwice(path, text)
  return { ...settings }
}

/** What begins or ends an object, or a text in quotes: a key where a colon stands behind it. */
const braceOrQuoted = /[{}]|("(?:\\.|[^"\\])*")(\s*:)?/g

/**
 * Refuses a key that stands twice in one object of `text`, which is JSON. The engine takes the last
 * one without a word: whoever takes the slashes off an arbiter above `"arbiter": "none"` had none.
 */
function refuseSaidTwice(path: string, text: string): void {
  const open: Set<unknown>[] = []
  for (const { 0: found, 1: quoted = '', 2: colon, index } of text.matchAll(braceOrQuoted)) {
    if (found === '{') open.push(new Set())
    if (found === '}') open.pop()
    if (colon === undefined) continue
    const key: unknown = JSON.parse(quoted)
    if (open.at(-1)?.has(key)) {
      const line = text.slice(0, index).split('\n').length
      const says = `has ${quoted} twice, again in line ${line}: leave one of them`
      throw new ConfigError('--config', `the file ${path} ${says}`)
    }
    open.at(-1)?.add(key)
  }
}

/** What stands around a fault, as the engine shows it for some: so many characters to each side. */
const surroundings = /, (\.{3})?"([\s\S]*)"(\.{3})? is not valid JSON$/
const shownAround = 10

/**
 * What is wrong with `text`, and in which line. What stands around that place may be a secret, so
 * it is left out.
 */
function syntaxFault(text: string, message: string): string {
  const line = text.slice(0, placeOfFault(text, message)).split('\n').length
  const what = message.replace(surroundings, '').replace(/ in JSON at position [\s\S]*$/, '')
  return `${what}, in line ${line}`
}

function placeOfFault(text: string, message: string): number {
  const around = surroundings.exec(message)
  if (around === null) return Number(/ at position (\d+)/.exec(message)?.[1] ?? text.length)
  const [, isCutBefore, shown = '', isCutBehind] = around
  if (isCutBefore) return text.indexOf(shown) + shownAround
  return isCutBehind ? shown.length - shownAround : 0
}

/** A text in quotes, in which two slashes are no comment; or a comment. */
const quotedOrComment = /"(?:\\.|[^"\\\n])*"|\/\/[^\n]*|\/\*[\s\S]*?\*\//g

/** Spaces stand for comments, so that the places in messages stay right. */
export function withoutComments(text: string): string {
  return text.replace(quotedOrComment, (found) =>
    found.startsWith('"') ? found : found.replace(/[^\n]/g, ' '),
  )
}
