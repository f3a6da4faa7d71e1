/**
 * Validates the option `certificate` and reads its files for the first time. While the member is
 * open, `peer/certificates.ts` reloads them when they change.
 */

import { ConfigError } from '../api/errors.js'
import type { CertificateOption } from '../api/options.js'
import type { MemberId } from '../util/branded.js'
import type { Addresses } from './addresses.js'
import { checkObject, checkString, invalidValue } from './check.js'
import { buildCredentials, type CredentialFiles, type Credentials } from './credentials.js'
import { checkPath, maxFileBytes, readOptionFile } from './files.js'
import type { NamedFile } from './pem.js'

export interface CertificatePaths {
  readonly cert: string
  readonly key: string
  readonly ca: string
  readonly crl: string | undefined
}

/** The option `certificate` with its defaults filled in. */
export interface CertificateConfig {
  readonly paths: CertificatePaths
  /** The names, one of which each member's certificate must have. */
  readonly names: { readonly self: readonly string[]; readonly peer: readonly string[] }
  readonly isRequired: boolean
  /** The credentials as they were when the member was opened. */
  readonly initialCredentials: Credentials
}

const keys = ['cert', 'key', 'ca', 'crl', 'names', 'isRequired']

/** Per member: twice the maximum number of addresses. */
const maxNames = 8

/** Validates the option and reads its files. Throws ConfigError. */
export function parseCertificateOption(
  option: unknown,
  pair: { readonly member: MemberId; readonly addresses: Addresses; readonly hasSecret: boolean },
): CertificateConfig | undefined {
  if (option === undefined) return undefined
  const given = checkObject<CertificateOption>('certificate', option, keys)
  const { isRequired = true } = given
  if (!pair.hasSecret) {
    const why = 'a certificate authenticates the host, and the secret its membership in the pair'
    throw new ConfigError('secret', `secret is required when certificate is set: ${why}`)
  }
  if (typeof isRequired !== 'boolean') {
    throw invalidValue('certificate.isRequired', 'must be true or false', isRequired)
  }
  const paths: CertificatePaths = {
    cert: checkPath('certificate.cert', given.cert),
    key: checkPath('certificate.key', given.key),
    ca: checkPath('certificate.ca', given.ca),
    crl: given.crl === undefined ? undefined : checkPath('certificate.crl', given.crl),
  }
  const names =
    given.names === undefined ? defaultNames(pair.addresses) : parseNames(given.names, pair.member)
  const files = readCredentialFiles(paths, (name, path) =>
    readOptionFile(`certificate.${name}`, path, maxFileBytes.pem),
  )
  return { paths, names, isRequired, initialCredentials: buildCredentials(files, names.self) }
}

/** Gets the bytes of each file from `read`, and labels them with their option key for messages. */
export function readCredentialFiles(
  paths: CertificatePaths,
  read: (name: keyof CertificatePaths, path: string) => Buffer,
): CredentialFiles {
  const file = (name: keyof CertificatePaths, path: string): NamedFile => ({
    key: `certificate.${name}`,
    path,
    bytes: read(name, path),
  })
  const { cert, key, ca, crl } = paths
  return {
    cert: file('cert', cert),
    key: file('key', key),
    ca: file('ca', ca),
    crl: crl === undefined ? undefined : file('crl', crl),
  }
}

function defaultNames({ self, peer }: Addresses): CertificateConfig['names'] {
  return {
    self: self.map(({ host }) => withoutTrailingDot(host)),
    peer: peer.map(({ host }) => withoutTrailingDot(host)),
  }
}

function parseNames(value: unknown, member: MemberId): CertificateConfig['names'] {
  const names = checkObject<Record<MemberId, unknown>>('certificate.names', value, ['a', 'b'])
  const a = parseNameList('certificate.names.a', names.a)
  const b = parseNameList('certificate.names.b', names.b)
  return member === 'a' ? { self: a, peer: b } : { self: b, peer: a }
}

function parseNameList(key: string, value: unknown): readonly string[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : [value]
  if (list.length < 1 || list.length > maxNames) {
    throw invalidValue(key, `must have 1 to ${maxNames} names`, list.length)
  }
  return list.map((each) => withoutTrailingDot(checkString(key, each, 1, 253)))
}

/** Certificates omit the trailing dot of a fully qualified name. */
function withoutTrailingDot(host: string): string {
  return host.replace(/\.$/, '')
}
