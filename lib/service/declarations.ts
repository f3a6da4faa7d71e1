/** `error` and `event`, and the checks that the named parts of a definition share. */

import { ConfigError } from '../api/errors.js'
import type { ErrorDeclaration, EventDeclaration } from '../api/service.js'
import { maxNameLength } from '../calls/messages.js'
import {
  checkFunction,
  checkNumber,
  checkObject,
  checkString,
  invalidValue,
} from '../config/check.js'

const defaultStatus = 400

/** Declares one of a service's `errors`, with the type of its data and its HTTP status (default 400). */
export function error<Data = undefined>(
  status: number = defaultStatus,
): ErrorDeclaration<NoInfer<Data>> {
  return { status }
}

/** Declares one of a service's `events`, with the type of its values. */
export function event<Value = unknown>(): EventDeclaration<Value> {
  return {}
}

/** Returns the HTTP status of each. Like the functions below, it throws ConfigError. */
export function parseErrors(option: unknown): Map<string, number> {
  return new Map(
    entriesOf('errors', option).map(([name, given]) => {
      const key = `errors.${name}`
      if (name.startsWith('ERR_HOTPAIR_'))
        throw new ConfigError(key, `${key} has a reserved prefix`)
      const { status = defaultStatus } = checkObject<ErrorDeclaration>(key, given, ['status'])
      return [name, checkNumber(`${key}.status`, status, 400, 599, true)]
    }),
  )
}

export function parseEvents(option: unknown): Set<string> {
  const entries = entriesOf('events', option)
  for (const [name, given] of entries) checkObject(`events.${name}`, given, [])
  return new Set(entries.map(([name]) => name))
}

export function entriesOf(key: string, option: unknown): [name: string, value: unknown][] {
  if (typeof option !== 'object' || option === null || Array.isArray(option)) {
    throw invalidValue(key, 'must be an object with a property for each name', option)
  }
  for (const name of Object.keys(option)) checkString(`a name in ${key}`, name, 1, maxNameLength)
  return Object.entries(option)
}

export function checkHandler(key: string, handler: unknown, advice = ''): void {
  checkFunction(key, handler)
  if (Object(handler).constructor.name !== 'AsyncFunction') return
  const text = "must not be async: handlers run one at a time, so do I/O in an effect's run"
  throw new ConfigError(key, `${key} ${text}${advice}`)
}

/** The other names of the command that is called `name`, now or formerly. */
export function otherNamesOf(
  { renamed }: { readonly renamed: ReadonlyMap<string, string> },
  name: string,
): readonly string[] {
  const present = renamed.get(name) ?? name
  const former = [...renamed].filter(([, each]) => each === present).map(([old]) => old)
  return [present, ...former].filter((each) => each !== name)
}
