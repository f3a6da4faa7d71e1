/**
 * What lets one settings file serve both members and any host: `{ "env": "NAME" }` and
 * `{ "a": X, "b": Y }` in place of a value, and the forms of `member`. No message includes a
 * variable that may hold a secret.
 */

import { existsSync } from 'node:fs'
import { ConfigError } from '../api/errors.js'
import type { MemberId } from '../util/branded.js'
import { describeValue, invalidValue, type SettingsObject } from './check.js'
import { minSecretLength } from './secret.js'

export interface ValueSources {
  /** Without it, a value per member is refused. */
  readonly member?: MemberId | undefined
  /** Default: `process.env`. */
  readonly env?: NodeJS.ProcessEnv | undefined
}

interface Place {
  /** The key as it is written, such as `pairs.line-4.secret`. */
  readonly key: string
  /** The same with `*` for each name in a map, such as `pairs.*.secret`. */
  readonly pattern: string
}

/** Objects in which `env`, `a` and `b` are ordinary keys. */
const maps: ReadonlySet<string> = new Set([
  'members',
  'certificate.names',
  'inDoubt',
  'pairs',
  'hosts',
  'spareHosts',
  'placement',
])

const numberKeys =
  /(Ms|Bytes|Days)$|^(limits\..+|service\.max.+|journal\.files|nats\.replicas|inFlight|digestEvery|partitions|port|processes)$/
const booleanKeys =
  /^(observe|keeper|nativeLink|warmup|batchOutputs|checkRestore|checkShape|failback|quiet|once|service|certificate\.isRequired|service\.(authenticate|canWatch|behindTlsProxy|lenientArguments)|mqtt\.output\.(retain|envelope))$/
/** A variable for one of these may by mistake hold the secret instead of its path. */
const secretPathKeys = /File$|\.key$/

/**
 * Returns `given` with plain values. Each is resolved when it is first read, so that a command
 * needs only the variables that it uses: an operator may not have the secret. Reading a property
 * can therefore throw ConfigError.
 */
export function resolveValues(given: SettingsObject, sources: ValueSources = {}): SettingsObject {
  const isPartitions = 'partitions' in given
  const { member, env = process.env } = sources

  function resolveObject(object: object, parent: Place | undefined): SettingsObject {
    const resolved = {}
    for (const [name, value] of Object.entries(object)) {
      let cached: unknown
      const get = () => {
        cached ??= resolve(value, placeOf(name, parent))
        return cached
      }
      Object.defineProperty(resolved, name, { get, enumerable: true })
    }
    return resolved
  }

  function resolve(value: unknown, place: Place): unknown {
    if (typeof value !== 'object' || value === null) return value
    if (Array.isArray(value)) return value.map((each) => resolve(each, place))
    if (maps.has(place.pattern)) return resolveObject(value, place)
    if ('env' in value) return convert(readVariable(place.key, value, env), place, isPartitions)
    if ('a' in value || 'b' in value) return resolve(ownValue(place.key, value, member), place)
    return resolveObject(value, place)
  }

  return resolveObject(given, undefined)
}

function placeOf(name: string, parent: Place | undefined): Place {
  if (parent === undefined) return { key: name, pattern: name }
  const part = maps.has(parent.pattern) ? '*' : name
  return { key: `${parent.key}.${name}`, pattern: `${parent.pattern}.${part}` }
}

interface Variable {
  readonly name: string
  readonly text: string
}

/** Ignores surrounding white space, as in a secret file, so that both give the same secret. */
function findVariable(key: string, form: { env: unknown }, env: NodeJS.ProcessEnv): Variable {
  const { env: name, ...others } = form
  const isName = typeof name === 'string' && /^[A-Za-z_][\w.-]{0,254}$/.test(name)
  if (!isName || Object.keys(others).length > 0) {
    const text = 'must be { "env": "NAME" } with the name of a variable, without $ or other keys'
    throw new ConfigError(key, `${key} ${text}`)
  }
  return { name, text: Object.hasOwn(env, name) ? (env[name] ?? '').trim() : '' }
}

function readVariable(key: string, form: { env: unknown }, env: NodeJS.ProcessEnv): Variable {
  const variable = findVariable(key, form, env)
  if (variable.text !== '') return variable
  throw variableError(key, variable, 'is unset or empty')
}

function variableError(key: string, { name }: Variable, problem: string): ConfigError {
  // A template may have put the secret itself in place of the name.
  const couldBeSecret = /(secret|token|password)$/.test(key) && name.length >= minSecretLength
  const shown = couldBeSecret && /[a-z]/.test(name) ? `${name.slice(0, 2)}…` : name
  return new ConfigError(key, `${key}: the environment variable ${shown} ${problem}`)
}

function convert(variable: Variable, { key, pattern }: Place, isPartitions: boolean): unknown {
  const { text } = variable
  if (numberKeys.test(pattern)) {
    if (/^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text)) return Number(text)
    throw variableError(key, variable, 'must be a number, without a unit or separators')
  }
  if (booleanKeys.test(pattern) || (isPartitions && pattern === 'nats.output')) {
    if (/^(true|false)$/i.test(text)) return text.toLowerCase() === 'true'
    throw variableError(key, variable, 'must be true or false')
  }
  if (pattern === 'storage.module' && text === 'false') return false
  const isPem = pattern === 'service.tls.key' && text.includes('-----BEGIN')
  if (!secretPathKeys.test(pattern) || isPem || existsSync(text)) return text
  throw variableError(key, variable, 'must be the path of an existing file')
}

function ownValue(key: string, form: object, member: MemberId | undefined): unknown {
  const { a, b, ...others }: SettingsObject = { ...form }
  const isText = (each: unknown) =>
    typeof each === 'string' || (typeof each === 'object' && each !== null && 'env' in each)
  if (![a, b].flat().every(isText) || Object.keys(others).length > 0) {
    const text = 'must have both "a" and "b" and no other key, each a string or a list of strings'
    throw new ConfigError(key, `${key} is given per member, so it ${text}`)
  }
  if (member !== undefined) return member === 'a' ? a : b
  throw new ConfigError(key, `${key} is given per member, but this file is not read for one member`)
}

/**
 * The member that `--member` or else the file names. Undefined if neither does, which includes an
 * unset variable, as outside a pod. Throws ConfigError.
 */
export function findMember(
  { member }: SettingsObject,
  flag?: string,
  env: NodeJS.ProcessEnv = process.env,
): MemberId | undefined {
  if (flag !== undefined) return parseMember('--member', flag)
  if (member === undefined) return undefined
  if (typeof member !== 'object' || member === null || !('env' in member)) {
    return parseMember('member', member)
  }
  const { text } = findVariable('member', member, env)
  return text === '' ? undefined : parseMember('member', text)
}

/** Like `findMember`, for a command that acts as one member. Throws ConfigError. */
export function requireMember(given: SettingsObject, flag?: string): MemberId {
  const member = findMember(given, flag)
  if (member !== undefined) return member
  const { env: name }: SettingsObject = Object(given['member'])
  const cause = name ? `: the environment variable ${name} is unset or empty` : ' is missing'
  throw new ConfigError('member', `member${cause}; set it, or pass --member a or --member b`)
}

/** The settings of one member, with plain values. */
export function settingsFor(
  given: SettingsObject,
  member: MemberId,
  env?: NodeJS.ProcessEnv,
): SettingsObject {
  return resolveValues({ ...given, member }, { member, env })
}

function parseMember(key: string, value: unknown): MemberId {
  if (value === 'a' || value === 'b') return value
  const text = typeof value === 'string' || typeof value === 'number' ? String(value) : ''
  const ordinal = /^(?:[a-z\d][a-z\d.-]*-)?(0|[1-9]\d*)$/.exec(text)?.[1]
  if (ordinal === undefined) {
    throw invalidValue(key, "must be 'a', 'b', 0, 1, or a pod name that ends in -0 or -1", value)
  }
  if (Number(ordinal) <= 1) return ordinal === '0' ? 'a' : 'b'
  const remedy = 'a pair has only the ordinals 0 (a) and 1 (b), so run exactly 2 replicas'
  throw new ConfigError(key, `${key} is ${describeValue(value)}, but ${remedy}`)
}
