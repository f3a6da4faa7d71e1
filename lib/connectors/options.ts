/** The options that all connectors share, and the loading of their client packages. */

import { ConfigError, PairError, reasonOf } from '../api/errors.js'
import type { EtcdTls } from '../api/options.js'
import { parseTls } from '../config/arbiter.js'
import { checkSecretString, checkString, withoutCredentials } from '../config/check.js'
import { decodeText } from '../config/encoding.js'
import { maxFileBytes, readOptionFile } from '../config/files.js'

/** How a connector identifies itself to its broker. */
export interface BrokerLogin {
  readonly user?: string | undefined
  /** Needs `user`. */
  readonly password?: string | undefined
  /** The path of a file that contains the password. */
  readonly passwordFile?: string | undefined
  /** Paths of PEM files: the trusted authorities, and a client certificate with its key. */
  readonly tls?: EtcdTls | undefined
}

export interface Login {
  readonly user: string | undefined
  readonly password: string | undefined
  readonly tls: ReturnType<typeof parseTls> | undefined
}

export const loginKeys = ['user', 'password', 'passwordFile', 'tls'] as const

/** `prefix` is the connector's name. Throws ConfigError. */
export function parseLogin(
  prefix: string,
  { user, password, passwordFile, tls }: { readonly [Key in keyof BrokerLogin]?: unknown },
): Login {
  const key = `${prefix}.password`
  if (password !== undefined && passwordFile !== undefined) {
    throw new ConfigError(key, `set either ${key} or ${key}File, not both`)
  }
  const given = passwordFile === undefined ? password : readText(`${key}File`, passwordFile)
  if (given !== undefined && user === undefined) {
    throw new ConfigError(`${prefix}.user`, `${key} needs ${prefix}.user`)
  }
  return {
    user: user === undefined ? undefined : checkString(`${prefix}.user`, user, 1, 1_000),
    password: given === undefined ? undefined : checkSecretString(key, given, 1, 10_000),
    tls: tls === undefined ? undefined : parseTls(`${prefix}.tls`, tls),
  }
}

export function readText(key: string, path: unknown): string {
  return decodeText(readOptionFile(key, path, maxFileBytes.text)).text.trim()
}

/** A URL with one of `schemes`, of which the first is the default. Throws ConfigError. */
export function parseBrokerUrl(key: string, given: unknown, schemes: readonly string[]): URL {
  const text = typeof given === 'string' ? given : ''
  const full = text.includes('://') ? text : `${schemes[0]}://${text}`
  const url = URL.canParse(full) ? new URL(full) : undefined
  // A slash in a password moves the rest of the credentials into the path.
  if (url?.username || url?.password || url?.pathname.includes('@')) {
    throw new ConfigError(key, `${key} must not contain credentials; use user and password`)
  }
  const hasHost = url !== undefined && !/^\d*$/.test(url.hostname)
  if (hasHost && schemes.includes(url.protocol.slice(0, -1))) return url
  const forms = schemes.map((scheme) => `${scheme}://host:port`).join(' or ')
  // A query may contain a token.
  const harmless = withoutCredentials(text).replace(/\?.*/s, '?…')
  const shown = typeof given === 'string' ? JSON.stringify(harmless) : typeof given
  throw new ConfigError(key, `${key} must be like ${forms}, not ${shown}`)
}

/** Awaits the import of optional peer dependencies. Rejects with `ERR_HOTPAIR_MISSING_PACKAGE`. */
export async function loadPackages<Loaded>(
  names: string,
  load: () => Promise<Loaded>,
): Promise<Loaded> {
  try {
    return await load()
  } catch (cause) {
    const text = `this connector needs: npm install ${names} (${reasonOf(cause).split('\n')[0]})`
    throw new PairError('ERR_HOTPAIR_MISSING_PACKAGE', text, { cause })
  }
}

/** Whether a TLS handshake failed over a certificate, so that trying again would not help. */
export function isCertificateError(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  const code = 'code' in error ? String(error.code) : ''
  return /CERT|UNABLE_TO_VERIFY|ALERT_UNKNOWN_CA/.test(code) || isCertificateError(error.cause)
}
