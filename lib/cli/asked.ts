/**
 * Whom a command asks: the addresses of one member or of both, and the token that it shows them.
 *
 * A token never stands on the command line, where everybody on the machine can read it.
 */

import { ConfigError } from '../errors.js'
import { OperatorClient } from '../operator/client.js'
import { defaultListen, operatorUrl, refuseUnsaid, withoutLogin } from '../operator/options.js'
import { secretInFile } from './secrets.js'

/** The options of every command that asks a member. */
export const askFlags = {
  url: { type: 'string', multiple: true },
  'token-file': { type: 'string' },
  json: { type: 'boolean', default: false },
} as const

/** What every command that asks a member says of these options. */
export const askUsage = `\
  --url URL          the operator's side of a member, like control-a:7480; given twice, of both:
                     where one does not answer, the other one is asked. Default: HOTPAIR_URL (two
                     with a space between them), else 127.0.0.1:7480
  --token-file FILE  the token that it wants. Default: HOTPAIR_TOKEN_FILE, else HOTPAIR_TOKEN`

/** Where a member listens by default. */
const usualPort = defaultListen.split(':')[1]

interface Given {
  readonly url?: readonly string[] | undefined
  readonly 'token-file'?: string | undefined
}

/**
 * One client, or two. An option counts before the environment.
 *
 * @throws ConfigError
 */
export function clientsOf(
  given: Given,
  positionals: readonly string[],
  env: NodeJS.ProcessEnv,
): readonly OperatorClient[] {
  const { HOTPAIR_URL: usual = '' } = env
  const named = [...(given.url ?? []), ...positionals]
  const fromEnvironment = usual.split(/[\s,]+/).filter((url) => url !== '')
  const [key, urls] = named.length > 0 ? ['--url', named] : ['HOTPAIR_URL', fromEnvironment]
  if (urls.length > 2)
    throw new ConfigError(key, `${key} names ${urls.length} addresses, and a pair has two members`)
  const token = tokenOf(given, env)
  return (urls.length > 0 ? urls : [defaultListen]).map(
    (url) => new OperatorClient(urlOf(key, url), token),
  )
}

function tokenOf(given: Given, env: NodeJS.ProcessEnv): string | undefined {
  const { HOTPAIR_TOKEN_FILE: usual, HOTPAIR_TOKEN: token } = env
  if (given['token-file'] !== undefined) return tokenIn('--token-file', given['token-file'])
  if (usual) return tokenIn('HOTPAIR_TOKEN_FILE', usual)
  if (token) refuseUnsaid('HOTPAIR_TOKEN', token)
  return token || undefined
}

function tokenIn(key: string, path: string): string {
  const token = secretInFile(key, path)
  refuseUnsaid(`${key}: the token in ${path}`, token)
  return token
}

/** A host alone is enough, for whoever types it at night. */
function urlOf(key: string, given: string): URL {
  const isWhole = /^https?:\/\//.test(given)
  const hasPort = /:\d+\/?$/.test(given)
  const url = operatorUrl(isWhole ? given : `http://${given}${hasPort ? '' : `:${usualPort}`}`)
  if (url !== undefined) return url
  const form = 'must be an address such as control-a:7480 or https://control-a, and no more'
  throw new ConfigError(key, `${key} ${form}, not ${JSON.stringify(withoutLogin(given))}`)
}
