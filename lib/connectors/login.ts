/** How a connector identifies itself. Its files are read at each connection, so they can be rotated. */

import { ConfigError, PairError, reasonOf } from '../api/errors.js'
import type { EtcdTls } from '../api/options.js'
import { parseTls } from '../config/arbiter.js'
import { checkSecretString, checkString } from '../config/check.js'
import { decodeText } from '../config/encoding.js'
import { isRegularFile, maxFileBytes, readOptionFile } from '../config/files.js'

/** How a connector identifies itself to its broker. Files are read again for each connection. */
export interface BrokerLogin {
  readonly user?: string | undefined
  /** Needs `user`. */
  readonly password?: string | undefined
  /** The path of a file that contains the password. */
  readonly passwordFile?: string | undefined
  /** Paths of PEM files: the trusted authorities, and a client certificate with its key. */
  readonly tls?: EtcdTls | undefined
}

/** Returns the current value. If its files have become unusable, it reports that and keeps the last. */
export type Renewable<Value> = (report: (error: PairError) => void) => Value

export interface Login {
  readonly user: string | undefined
  readonly password: Renewable<string> | undefined
  readonly tls: Renewable<ReturnType<typeof parseTls>> | undefined
}

export const loginKeys = ['user', 'password', 'passwordFile', 'tls'] as const

/** `prefix` is the connector's name. Throws ConfigError. */
export function parseLogin(
  prefix: string,
  { user, password, passwordFile, tls }: { readonly [Key in keyof BrokerLogin]?: unknown },
): Login {
  const secret = parseSecret(`${prefix}.password`, { text: password, file: passwordFile })
  if (secret !== undefined && user === undefined) {
    throw new ConfigError(`${prefix}.user`, `${prefix}.password needs ${prefix}.user`)
  }
  const readTls = () => parseTls(`${prefix}.tls`, tls)
  return {
    user: user === undefined ? undefined : checkString(`${prefix}.user`, user, 1, 1_000),
    password: secret,
    tls: tls === undefined ? undefined : renewable(Object.values(tls ?? {}), readTls),
  }
}

/** The option `key`, or the content of the file in the option `keyFile`. Throws ConfigError. */
export function parseSecret(
  key: string,
  { text, file }: { readonly text: unknown; readonly file: unknown },
): Renewable<string> | undefined {
  if (text === undefined && file === undefined) return undefined
  if (text !== undefined && file !== undefined) {
    throw new ConfigError(key, `set either ${key} or ${key}File, not both`)
  }
  return renewable([file], () =>
    checkSecretString(key, file === undefined ? text : readText(`${key}File`, file), 1, 10_000),
  )
}

export function readText(key: string, path: unknown): string {
  return decodeText(readOptionFile(key, path, maxFileBytes.text)).text.trim()
}

/** Calls `read` at once, and lets its error through. `paths` are the files that it reads. */
export function renewable<Value>(paths: readonly unknown[], read: () => Value): Renewable<Value> {
  let value = read()
  let reported: string | undefined
  // A second read of a pipe would block.
  if (paths.some((path) => typeof path === 'string' && !isRegularFile(path))) return () => value
  return (report) => {
    try {
      value = read()
      reported = undefined
    } catch (cause) {
      const text = `${reasonOf(cause)}; the connector uses what it has read before`
      if (text !== reported)
        report(new PairError('ERR_HOTPAIR_CONNECTOR_SETTINGS', text, { cause }))
      reported = text
    }
    return value
  }
}
