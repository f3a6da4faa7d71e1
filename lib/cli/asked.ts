/**
 * Whom a command asks: the addresses of one member or of both, and the token that it shows them.
 *
 * A token never stands on the command line, where everybody on the machine can read it.
 */

import { ConfigError } from '../api/errors.js'
import { OperatorClient } from '../operator/client.js'
import {
  defaultListen,
  operatorSettings,
  operatorUrl,
  refuseUnsaid,
  withoutLogin,
} from '../operator/options.js'
import { written } from './init-files.js'
import { operatorOf } from './operator-section.js'
import { tokenInFile } from './secrets.js'
import { readSettings } from './settings-file.js'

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
