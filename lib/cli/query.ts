/**
 * Whom a command asks: the addresses of one member or of both, and the token that it shows them.
 *
 * A token never stands on the command line, where everybody on the machine can read it.
 */

import { ConfigError, reasonOf } from '../api/errors.js'
import { OperatorClient, OperatorError } from '../operator/client.js'
import {
  defaultListen,
  operatorSettings,
  operatorUrl,
  refuseUnsaid,
  withoutLogin,
} from '../operator/options.js'
import {
  isSeen,
  type MemberStatus,
  type PairStatus,
  pairHealthOf,
  type UnreachableStatus,
} from '../operator/status.js'
import { describeCause } from '../operator/text/events.js'
import { dayAndTime, duration } from '../operator/text/format.js'
import { systemClock } from '../runtime/clock.js'
import { type MemberId, millis, peerOf } from '../util/branded.js'
import { printable } from '../util/printable.js'
import { written } from './commands/init.js'
import { operatorOf, readSettings, tokenInFile } from './config-file.js'

/** The options of every command that asks a member. */
export const askFlags = {
  url: { type: 'string', multiple: true },
  config: { type: 'string', multiple: true },
  'token-file': { type: 'string' },
  json: { type: 'boolean', default: false },
} as const

/** What every command that asks a member says of these options. */
export const askUsage = `\
  --url URL          the operator's side of a member, like control-a:7480; given twice, of both:
                     where one does not answer, the other one is asked. Default: HOTPAIR_URL (two
                     with a space between them), else 127.0.0.1:7480
  --config FILE      takes the addresses of both members and the token from a member's settings
  --token-file FILE  the token that it wants. Default: HOTPAIR_TOKEN_FILE, else HOTPAIR_TOKEN`

/** Where a member listens by default. */
const usualPort = defaultListen.split(':')[1]

interface Given {
  readonly url?: readonly string[] | undefined
  readonly config?: readonly string[] | undefined
  readonly 'token-file'?: string | undefined
}

/**
 * One client, or two. Addresses and `--token-file` override `--config`, which overrides the
 * environment.
 *
 * @throws ConfigError
 */
export function clientsOf(
  given: Given,
  positionals: readonly string[],
  env: NodeJS.ProcessEnv,
): readonly OperatorClient[] {
  const { HOTPAIR_URL: usual = '' } = env
  const { config = [], 'token-file': tokenFile } = given
  const ownToken = tokenFile === undefined ? undefined : tokenInFile('--token-file', tokenFile)
  const files = config.map((path) => configuredIn(path, ownToken))
  const sources: readonly (readonly [key: string, urls: readonly string[]])[] = [
    ['--url', [...(given.url ?? []), ...positionals]],
    ['--config', files.flatMap(({ urls }) => urls.slice(0, files.length === 1 ? 2 : 1))],
    ['HOTPAIR_URL', usual.split(/[\s,]+/).filter((url) => url !== '')],
  ]
  const [key, urls] = sources.find(([, urls]) => urls.length > 0) ?? ['--url', [defaultListen]]
  if (urls.length > 2)
    throw new ConfigError(key, `${key} names ${urls.length} addresses, and a pair has two members`)
  const token = ownToken ?? files[0]?.token ?? tokenOf(env)
  return urls.map((url) => new OperatorClient(urlOf(key, url), token))
}

const loopbackOf: ReadonlyMap<string, string> = new Map([
  ['0.0.0.0', '127.0.0.1'],
  ['::', '::1'],
])

/** Uses only the `operator` section: an operator may not be allowed to read the secret or keys. */
function configuredIn(
  path: string,
  ownToken: string | undefined,
): { readonly urls: readonly string[]; readonly token: string | undefined } {
  return readSettings(path, ({ operator }) => {
    if (operator === undefined) {
      throw new ConfigError('operator', 'operator is missing, so this member cannot be queried')
    }
    const { host, port, peer, token } = operatorSettings(operatorOf(operator, ownToken))
    const own = written({ host: loopbackOf.get(host) ?? host, port })
    return { urls: peer === undefined ? [own] : [own, peer.origin], token }
  })
}

function tokenOf({
  HOTPAIR_TOKEN_FILE: path,
  HOTPAIR_TOKEN: token,
}: NodeJS.ProcessEnv): string | undefined {
  if (path) return tokenInFile('HOTPAIR_TOKEN_FILE', path)
  if (token) refuseUnsaid('HOTPAIR_TOKEN', token)
  return token || undefined
}

/** A host alone gets the default port; a port alone means this host. */
function urlOf(key: string, given: string): URL {
  const address = given.trim().replace(/^:?([1-9]\d{0,5})$/, '127.0.0.1:$1')
  const isWhole = /^https?:\/\//.test(address)
  const hasPort = /:\d+\/?$/.test(address)
  const url = operatorUrl(isWhole ? address : `http://${address}${hasPort ? '' : `:${usualPort}`}`)
  if (url !== undefined) return url
  const form = 'must be an address such as control-a:7480 or https://control-a, and no more'
  throw new ConfigError(key, `${key} ${form}, not ${JSON.stringify(withoutLogin(given))}`)
}

/* MERGED look.ts:
 * A look at the pair: every member whose address is known is asked, and what they say of each other
 * is put together.
 */

export interface Look {
  /** Undefined: nobody has answered. */
  readonly pair: PairStatus | undefined
  /** Who has not answered, and what was wrong there. */
  readonly failures: readonly string[]
  /** One of them wants a token, or another one: it is not to be asked again. */
  readonly isRefused: boolean
  /** Who has answered, and by whom that one is asked; the primary before the other one. */
  readonly clients: ReadonlyMap<MemberId, OperatorClient>
}

/** Longer than a member gives again what the other one has told it. */
const againMs = millis(300)

/** The exit code of every command that has found nobody to ask. */
export const unanswered = 3

export function nobodyAnswers(failures: readonly string[]): string {
  return ['hotpair: no member answers', ...failures.map((says) => `  ${printable(says)}`)].join(
    '\n',
  )
}

/** Asks all at once. */
export async function lookAt(clients: readonly OperatorClient[]): Promise<Look> {
  const look = await lookOnce(clients)
  if (look.pair === undefined || primariesOf(look.pair).length === 1) return look
  // While the rule changes hands, two moments put together show two primaries, or none.
  await new Promise<void>((resolve) => systemClock.setTimer(againMs, resolve))
  return lookOnce(clients)
}

/** The members that say of themselves that they rule. */
export function primariesOf({ members }: PairStatus): readonly MemberStatus[] {
  return [members.a, members.b].filter(isSeen).filter(({ role }) => role === 'primary')
}

async function lookOnce(asked: readonly OperatorClient[]): Promise<Look> {
  const failures: string[] = []
  let isRefused = false
  const answers = await Promise.all(
    asked.map(async (client) => {
      try {
        return [{ client, pair: await client.status() }]
      } catch (error) {
        failures.push(whyNot(error))
        isRefused ||= needsToken(error)
        return []
      }
    }),
  )
  const found = answers.flat().sort((one, other) => rank(one.pair) - rank(other.pair))
  const [first, second] = found.map(({ pair }) => pair)
  const clients = new Map(found.map(({ pair, client }) => [pair.asked, client]))
  const look = { pair: first, failures, isRefused, clients }
  if (first === undefined || second === undefined) return look
  if (first.pair !== second.pair) {
    const stranger = `${found[1]?.client.url.host} belongs to another pair, ${second.pair}`
    return { ...look, failures: [stranger], clients: new Map([...clients].slice(0, 1)) }
  }
  const sightOf = (id: MemberId) => better(id, first, second)
  const members = { a: sightOf('a'), b: sightOf('b') }
  return { ...look, pair: { ...first, members, outlook: pairHealthOf(members) } }
}

/** 0 for what a primary has answered. */
function rank({ members, asked }: PairStatus): number {
  const own = members[asked]
  return isSeen(own) && own.role === 'primary' ? 0 : 1
}

/** What a member says of itself counts before what the other one knows. */
function better(
  id: MemberId,
  one: PairStatus,
  other: PairStatus,
): MemberStatus | UnreachableStatus {
  const [first, second] = one.asked === id ? [one, other] : [other, one]
  return isSeen(first.members[id]) ? first.members[id] : second.members[id]
}

/** What went wrong with a question, and what can be done about it where that is known. */
export function whyNot(error: unknown): string {
  return needsToken(error) ? `${reasonOf(error)}: give it by --token-file` : reasonOf(error)
}

/**
 * Whoever then asks again and again with a wrong token has this whole host shut out: the right ones
 * too, and the member that asks the other one from here.
 */
export function needsToken(error: unknown): boolean {
  return error instanceof OperatorError && error.status === 401
}

/* MERGED outlook.ts:
 * Who rules a pair, would it go on if that one died now, and why it rules: in words for a terminal.
 * Pure.
 */

export interface Answer {
  readonly state: PairStatus['outlook']['state']
  /** Who rules, and who could. */
  readonly answer: string
  /** What is missing; undefined where nothing is. */
  readonly because: string | undefined
  /** Since when and why the primary rules; undefined where that is not known. */
  readonly reign: string | undefined
}

export function answerOf(pair: PairStatus): Answer {
  const { state, ruler, because } = pair.outlook
  const [first] = primariesOf(pair)
  return {
    state,
    answer: ruler === undefined ? unruled(state) : ruled(ruler, state),
    because: state === 'ok' ? undefined : because,
    reign: ruler === first?.member ? reignOf(first) : undefined,
  }
}

function unruled(state: Answer['state']): string {
  return state === 'split' ? 'both members are primary' : 'nobody is primary'
}

function ruled(ruler: MemberId, state: Answer['state']): string {
  return `${ruler} is primary, ${peerOf(ruler)} ${state === 'ok' ? 'can' : 'CANNOT'} take over`
}

function reignOf(ruler: MemberStatus | undefined): string | undefined {
  if (ruler?.since === undefined) return undefined
  const { member, at, since, cause, verdict } = ruler
  const why = describeCause(cause, verdict)
  return `${member} rules since ${dayAndTime(since)}, for ${duration(at - since)}: ${why}`
}
