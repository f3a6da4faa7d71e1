/**
 * Shared by the commands that query a running pair: finds the members' operator endpoints and the
 * token, fetches the status from each, and merges and summarizes the replies.
 *
 * No option takes the token itself, because every user of a machine can read a command line.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { ConfigError, reasonOf } from '../api/errors.js'
import { reachableAddress } from '../config/addresses.js'
import type { SettingsObject } from '../config/check.js'
import { withoutCredentials } from '../config/check.js'
import { findMember, resolveValues, settingsFor } from '../config/settings-values.js'
import type { PairHealth } from '../health/verdict.js'
import { OperatorClient, OperatorError } from '../operator/client.js'
import { defaultListen, operatorUrl } from '../operator/options.js'
import { isSeen, type MemberStatus, type PairStatus, pairHealthOf } from '../operator/status.js'
import { describeCause } from '../operator/text/events.js'
import { dayAndTime, duration } from '../operator/text/format.js'
import { type Layout, parseLayout } from '../partitions/layout.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { formatAddress } from '../util/net.js'
import { printable } from '../util/printable.js'
import { operatorSection, readSettings, tokenFromEnv, tokenInFile } from './config-file.js'
import { connectableUrl } from './output.js'
import { isPartitionsFile, partitionFlag, rejectPartitionFlag } from './partitions-file.js'

export const queryFlags = {
  url: { type: 'string', multiple: true },
  config: { type: 'string', multiple: true },
  partition: { type: 'string' },
  'token-file': { type: 'string' },
} as const

export const queryUsage = `\
  --url URL          A member's operator endpoint, e.g. control-a:7480. Repeat it to name both
                     members (default: HOTPAIR_URL, then 127.0.0.1:7480)
  --config FILE      Read both endpoints and the token from the members' settings file
  --partition N      The pair to use if FILE is a partitions file
  --token-file FILE  Read the token from FILE (default: HOTPAIR_TOKEN_FILE, then HOTPAIR_TOKEN)`

export const unreachableExitCode = 3

const defaultPort = defaultListen.split(':')[1]

/** Longer than a member caches the status of its peer. */
const requeryMs = 300

export interface QueryFlags {
  readonly url?: readonly string[] | undefined
  readonly config?: readonly string[] | undefined
  readonly partition?: string | undefined
  readonly 'token-file'?: string | undefined
}

export interface QueryResult {
  /** Undefined if no member replied. */
  readonly pair: PairStatus | undefined
  /** One message for each endpoint that failed. */
  readonly failures: readonly string[]
  /** A member rejected the token, so the query must not be repeated: see `isAuthError`. */
  readonly isUnauthorized: boolean
  /** The clients of the members that replied, the primary's first. */
  readonly clients: ReadonlyMap<MemberId, OperatorClient>
}

/** The head of `hotpair status`. The keys are part of its JSON output. */
export interface Summary {
  readonly state: PairHealth['state']
  /** Which member is primary, and whether its peer can take over. */
  readonly answer: string
  /** Why the state is not `ok`. */
  readonly because: string | undefined
  /** Since when and why the primary has its role, if known. */
  readonly reign: string | undefined
}

/**
 * Returns a client for each of one or two endpoints. Addresses and `--token-file` override
 * `--config`, which overrides the environment.
 *
 * @throws ConfigError
 */
export function createClients(
  flags: QueryFlags,
  positionals: readonly string[],
  env: NodeJS.ProcessEnv,
): readonly OperatorClient[] {
  const { HOTPAIR_URL: envUrls = '' } = env
  const { config = [], 'token-file': tokenFile } = flags
  const flagToken = tokenFile === undefined ? undefined : tokenInFile('--token-file', tokenFile)
  if (config.length === 0) rejectPartitionFlag(flags.partition)
  const files = config.map((path) =>
    readEndpoints(path, { flagToken, partition: flags.partition, env }),
  )
  const sources: readonly (readonly [key: string, urls: readonly string[]])[] = [
    ['--url', [...(flags.url ?? []), ...positionals]],
    ['--config', files.flatMap(({ urls }) => urls.slice(0, files.length === 1 ? 2 : 1))],
    ['HOTPAIR_URL', envUrls.split(/[\s,]+/).filter((url) => url !== '')],
  ]
  const [key, urls] = sources.find(([, urls]) => urls.length > 0) ?? ['--url', [defaultListen]]
  if (urls.length > 2)
    throw new ConfigError(key, `${key} names ${urls.length} addresses, but a pair has two members`)
  const token = flagToken ?? files[0]?.token ?? tokenFromEnv(env, 'HOTPAIR_TOKEN')
  return urls.map((url) => new OperatorClient(parseUrl(key, url), token))
}

/** Uses only the `operator` section: an operator may not be allowed to read the secret or keys. */
function readEndpoints(
  path: string,
  {
    flagToken,
    partition,
    env,
  }: {
    readonly flagToken: string | undefined
    readonly partition: string | undefined
    readonly env: NodeJS.ProcessEnv
  },
): { readonly urls: readonly string[]; readonly token: string | undefined } {
  return readSettings(path, (given) => {
    if (isPartitionsFile(given)) {
      const file = resolveValues(given, { env })
      const { a, b } = partitionFlag(parseLayout(file), partition)
      return { urls: [a.operator, b.operator], token: sharedToken(file['operator'], flagToken) }
    }
    rejectPartitionFlag(partition)
    if (given['operator'] === undefined) {
      throw new ConfigError('operator', 'operator is missing, so this member cannot be queried')
    }
    const endpointOf = (id: MemberId) => {
      const file = settingsFor(given, id, env)
      return { file, ...operatorSection(file['operator'], flagToken) }
    }
    const member = findMember(given, undefined, env)
    const own = endpointOf(member ?? 'a')
    const { token, peer } = own
    const other = member === undefined && 'members' in given ? endpointOf('b') : undefined
    // A `peer` that is the same for both is written for one of them.
    if (other === undefined || (peer !== undefined && peer.origin === other.peer?.origin)) {
      const url = connectableUrl(`http://${formatAddress(own)}`)
      return { urls: peer === undefined ? [url] : [url, peer.origin], token }
    }
    const urlOf = (one: typeof own, its: typeof own) =>
      its.peer?.origin ?? `http://${formatAddress(reachableAddress(one, one.file))}`
    return { urls: [...new Set([urlOf(own, other), urlOf(other, own)])], token }
  })
}

export interface AllPartitions {
  readonly layout: Layout
  readonly token: string | undefined
  /** Whether the file wants clients accepted. Undefined if it lacks the key `service`. */
  readonly wantsClients: boolean | undefined
}

/** Undefined unless the flags ask for all the partitions of one file. Throws ConfigError. */
export function allPartitions(
  flags: QueryFlags,
  positionals: readonly string[],
  env: NodeJS.ProcessEnv,
): AllPartitions | undefined {
  const { config: [path, ...others] = [], url = [], partition, 'token-file': tokenFile } = flags
  const isOnePair = partition !== undefined || [...others, ...url, ...positionals].length > 0
  if (path === undefined || isOnePair) return undefined
  const flagToken = tokenFile === undefined ? undefined : tokenInFile('--token-file', tokenFile)
  const check = (written: SettingsObject) => {
    if (!isPartitionsFile(written)) return undefined
    const given = resolveValues(written, { env })
    const token = sharedToken(given['operator'], flagToken) ?? tokenFromEnv(env, 'HOTPAIR_TOKEN')
    const wantsClients = 'service' in given ? given['service'] !== false : undefined
    return { layout: parseLayout(given), token, wantsClients }
  }
  // A member's file is read again by `createClients`, which prints its warnings.
  return readSettings(path, check, () => {})
}

function sharedToken(section: unknown, flagToken: string | undefined): string | undefined {
  return operatorSection(section ?? {}, flagToken).token
}

/** A host alone gets the default port; a port alone means this host. */
function parseUrl(key: string, given: string): URL {
  const address = given.trim().replace(/^:?([1-9]\d{0,5})$/, '127.0.0.1:$1')
  const hasScheme = /^https?:\/\//.test(address)
  const port = /:\d+\/?$/.test(address) ? '' : `:${defaultPort}`
  const url = operatorUrl(hasScheme ? address : `http://${address}${port}`)
  if (url !== undefined) return url
  const form = 'an address such as control-a:7480 or https://control-a, without a path or login'
  throw new ConfigError(
    key,
    `${key} must be ${form}, not ${JSON.stringify(withoutCredentials(given))}`,
  )
}

/** Queries all endpoints in parallel and merges their replies. */
export async function queryPair(clients: readonly OperatorClient[]): Promise<QueryResult> {
  const result = await queryOnce(clients)
  if (result.pair === undefined || primariesOf(result.pair).length === 1) return result
  // During a switchover, replies from two instants can show two primaries or none.
  await sleep(requeryMs)
  return queryOnce(clients)
}

async function queryOnce(endpoints: readonly OperatorClient[]): Promise<QueryResult> {
  const failures: string[] = []
  let isUnauthorized = false
  const outcomes = await Promise.all(
    endpoints.map(async (client) => {
      try {
        const pair = await client.status()
        return [{ client, pair: { ...pair, outlook: pairHealthOf(pair.members) } }]
      } catch (error) {
        failures.push(describeFailure(error))
        isUnauthorized ||= isAuthError(error)
        return []
      }
    }),
  )
  const replies = outcomes.flat().sort((one, other) => rank(one.pair) - rank(other.pair))
  const [first, second] = replies.map(({ pair }) => pair)
  const clients = new Map(replies.map(({ pair, client }) => [pair.asked, client]))
  const result = { pair: first, failures, isUnauthorized, clients }
  if (first === undefined || second === undefined) return result
  if (first.pair !== second.pair) {
    const mismatch = `${replies[1]?.client.url.host} belongs to another pair, ${second.pair}`
    return { ...result, failures: [mismatch], clients: new Map([...clients].slice(0, 1)) }
  }
  // A member's own report is preferred to the copy that its peer relays.
  const statusOf = (id: MemberId) => {
    const [own, relayed] = first.asked === id ? [first, second] : [second, first]
    return isSeen(own.members[id]) ? own.members[id] : relayed.members[id]
  }
  const members = { a: statusOf('a'), b: statusOf('b') }
  return { ...result, pair: { ...first, members, outlook: pairHealthOf(members) } }
}

/** Sorts the reply of a primary first. */
function rank({ members, asked }: PairStatus): number {
  const own = members[asked]
  return isSeen(own) && own.role === 'primary' ? 0 : 1
}

/** The members that report themselves as primary. */
export function primariesOf({ members }: PairStatus): readonly MemberStatus[] {
  return [members.a, members.b].filter(isSeen).filter(({ role }) => role === 'primary')
}

/**
 * A request that fails this way must not be retried. Repeated bad tokens lock out the whole host,
 * including clients with the right token and a local member that queries its peer.
 */
export function isAuthError(error: unknown): boolean {
  return error instanceof OperatorError && error.status === 401
}

export function describeFailure(error: unknown): string {
  return isAuthError(error) ? `${reasonOf(error)}; pass it with --token-file` : reasonOf(error)
}

export function unreachableText(failures: readonly string[]): string {
  const details = failures.map((failure) => `  ${printable(failure)}`)
  return ['hotpair: no member is reachable', ...details].join('\n')
}

/** Prints why no member replied, and sets the exit code. */
export function reportUnreachable(failures: readonly string[]): void {
  console.error(unreachableText(failures))
  process.exitCode = unreachableExitCode
}

export function summarize(pair: PairStatus): Summary {
  const { state, primary, because } = pair.outlook
  const [first] = primariesOf(pair)
  return {
    state,
    answer: describeRoles(pair),
    because: state === 'ok' ? undefined : because,
    reign: primary === first?.member ? describePromotion(first) : undefined,
  }
}

function describeRoles({ outlook }: PairStatus): string {
  const { state, primary, failover = 'no', remedy, blockedBy } = outlook
  if (primary === undefined)
    return state === 'split' ? 'both members are primary' : 'nobody is primary'
  const start = `${primary} is primary${state === 'down' ? ' but answers no calls' : ''}`
  const texts = {
    yes: remedy ? 'can take over and should' : 'can take over',
    once: 'is standby, but no new standby could sync after a failover',
    diverged: 'would take over with different results',
    no: 'CANNOT take over',
  }
  const text = blockedBy ? `is standby, but ${primary} cannot use the broker` : texts[failover]
  return `${start}, ${peerOf(primary)} ${text}`
}

function describePromotion(primary: MemberStatus | undefined): string | undefined {
  if (primary?.since === undefined) return undefined
  const { member, at, since, cause, verdict } = primary
  const when = `${dayAndTime(since)} (${duration(at - since)} ago)`
  return `${member} became primary at ${when}: ${describeCause(cause, verdict)}`
}
