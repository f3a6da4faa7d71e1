/**
 * The option `certificate`: by which files a member proves which host it is, beside the secret.
 *
 * The files are read and checked here once; while the member is open they are read again when they
 * have changed (`peer/certificates.ts`).
 */

import { ConfigError } from '../api/errors.js'
import type { CertificateOption } from '../api/options.js'
import type { MemberId } from '../util/branded.js'
import type { Addresses } from './addresses.js'
import { partsOf, text, wrong } from './check.js'
import { type CredentialFiles, type Credentials, credentialsOf } from './credentials.js'
import { fileOf, maxFileBytes, pathOf } from './files.js'
import type { NamedFile } from './pem.js'

/** Where each file is. */
export type CertificatePaths = Readonly<Record<'cert' | 'key' | 'ca', string>> & {
  readonly crl: string | undefined
}

/** The option, checked. */
export interface CertificateChoice {
  readonly paths: CertificatePaths
  readonly names: { readonly self: readonly string[]; readonly peer: readonly string[] }
  readonly isRequired: boolean
  /** As the files were when the member was opened. */
  readonly first: Credentials
}

const keys = ['cert', 'key', 'ca', 'crl', 'names', 'isRequired'] as const
const prefix = 'certificate.'

/** Names of one member: as many as it may have addresses, and as many again. */
const mostNames = 8

/**
 * Checks the option and reads its files. `hasSecret`: the pair has one.
 *
 * @throws ConfigError
 */
export function certificateOf(
  option: unknown,
  pair: { readonly member: MemberId; readonly addresses: Addresses; readonly hasSecret: boolean },
): CertificateChoice | undefined {
  if (option === undefined) return undefined
  const parts = partsOf<CertificateOption>('certificate', option, keys)
  const { cert, key, ca, crl, names, isRequired = true } = parts
  if (!pair.hasSecret) {
    const why = 'the certificate proves the host, the secret that it belongs to the pair'
    throw new ConfigError('secret', `secret is missing, and certificate needs it: ${why}`)
  }
  if (typeof isRequired !== 'boolean') {
    throw wrong(`${prefix}isRequired`, 'must be true or false', isRequired)
  }
  const paths: CertificatePaths = {
    cert: pathOf(`${prefix}cert`, cert),
    key: pathOf(`${prefix}key`, key),
    ca: pathOf(`${prefix}ca`, ca),
    crl: crl === undefined ? undefined : pathOf(`${prefix}crl`, crl),
  }
  const both = names === undefined ? hostsOf(pair.addresses) : namesOf(names, pair.member)
  const read = (name: keyof CertificatePaths, path: string): Buffer =>
    fileOf(`${prefix}${name}`, path, maxFileBytes.pem)
  return { paths, names: both, isRequired, first: credentialsOf(filesOf(paths, read), both.self) }
}

/** What `credentialsOf` needs, of files that `read` has. */
export function filesOf(
  paths: CertificatePaths,
  read: (name: keyof CertificatePaths, path: string) => Buffer,
): CredentialFiles {
  const file = (name: keyof CertificatePaths, path: string): NamedFile => ({
    key: `${prefix}${name}`,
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

function hostsOf({ self, peer }: Addresses): CertificateChoice['names'] {
  const hosts = (addresses: Addresses['self']): readonly string[] =>
    addresses.map(({ host }) => withoutDot(host))
  return { self: hosts(self), peer: hosts(peer) }
}

function namesOf(given: unknown, member: MemberId): CertificateChoice['names'] {
  const names = partsOf<Record<MemberId, unknown>>(`${prefix}names`, given, ['a', 'b'])
  const a = listOf(`${prefix}names.a`, names.a)
  const b = listOf(`${prefix}names.b`, names.b)
  return member === 'a' ? { self: a, peer: b } : { self: b, peer: a }
}

function listOf(key: string, value: unknown): readonly string[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : [value]
  if (list.length < 1 || list.length > mostNames)
    throw wrong(key, `must have 1 to ${mostNames} names`, list.length)
  return list.map((each) => withoutDot(text(key, each, 1, 253)))
}

// Certificates name hosts without the dot that ends a full name.
function withoutDot(host: string): string {
  return host.replace(/\.$/, '')
}
