/** What all connectors need to reach a broker: its URL and a client package. */

import { ConfigError, PairError, reasonOf } from '../api/errors.js'
import { urlOf, withoutCredentials } from '../config/check.js'

/** A URL with one of `schemes`, of which the first is the default. Throws ConfigError. */
export function parseBrokerUrl(key: string, given: unknown, schemes: readonly string[]): URL {
  const text = typeof given === 'string' ? given : ''
  const full = text.includes('://') ? text : `${schemes[0]}://${text}`
  const url = urlOf(full)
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
