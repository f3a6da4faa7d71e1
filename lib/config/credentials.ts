/**
 * Builds a member's TLS credentials from its certificate files.
 *
 * Mistakes that the peer would otherwise find only at the next reconnect are reported here, by
 * file: a key that does not match, a missing authority, or the wrong name. Expiry is not an error,
 * because the member may be the last one running; `peer/certificates.ts` warns of it. The peer's
 * TLS stack makes the final decision.
 */

import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls'
import { ConfigError, reasonOf } from '../api/errors.js'
import { crlValidity, type Validity } from './crl.js'
import {
  certificatePem,
  fileError,
  keyPairPem,
  type NamedFile,
  type NonEmpty,
  parseCertificate,
  pemBlocks,
} from './pem.js'

/** The contents of a member's certificate files. */
export interface CredentialFiles {
  readonly cert: NamedFile
  readonly key: NamedFile
  readonly ca: NamedFile
  readonly crl: NamedFile | undefined
}

/** The validity of a certificate or revocation list. Outside it, no data link can connect. */
export interface CredentialValidity extends Validity {
  /** Names the certificate or list in a message. */
  readonly label: string
}

export interface Credentials {
  /** This member's identity and the authorities that it trusts. */
  readonly options: SecureContextOptions
  /** Built from `options` once, because that takes a millisecond. */
  readonly context: SecureContext
  /** One entry per certificate of the chain, then one per revocation list. */
  readonly validities: readonly CredentialValidity[]
}

/**
 * The limit on the certificates in one file. The handshake is limited to 16 KiB, which must hold
 * the chain, the authorities' names (under half their size) and up to 3 KiB of keys and signatures.
 * A typical certificate has 500 to 2,000 bytes.
 */
const maxCertificateBytes = 8_192

/** Object IDs that `extendedKeyUsage` must contain if it is present. */
const requiredUsages = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' }

/** Validates the files. The certificate must have one of `names`. Throws ConfigError. */
export function buildCredentials(files: CredentialFiles, names: readonly string[]): Credentials {
  const { cert, ca, crl } = files
  const presented = parseCertificates(cert)
  const [leaf] = presented
  const keyPair = keyPairPem(files)
  const chain = buildChain(presented, parseCertificates(ca))
  if (chain === undefined) {
    throw fileError(
      ca,
      `the certificate in ${cert.path}, issued by ${quoteName(leaf.issuer)}, does not chain to a ` +
        `root authority in ${ca.path}: add the root to certificate.ca, and any intermediates to ` +
        'certificate.cert',
    )
  }
  checkKeyUsage(leaf, cert)
  if (!matchesAnyName(leaf, names)) {
    const expected = names.map(quoteName).join(' or ')
    const message = `the certificate in ${cert.path} is for ${describeNames(leaf)}, not for ${expected}`
    throw fileError(cert, message)
  }
  const crls = crl === undefined ? [] : pemBlocks(crl, 'X509 CRL')
  const options: SecureContextOptions = {
    ...keyPair,
    ca: certificatePem(ca),
    ...(crl !== undefined && { crl: [...crls] }),
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
  }
  const context = createContext(options)
  return {
    options,
    context,
    validities: [...chainValidities(chain, files), ...crlValidities(crls, crl)],
  }
}

/**
 * Whether a `subjectAltName` of `certificate` equals one of `names`. The subject and wildcards are
 * ignored, so that a certificate identifies one host.
 */
export function matchesAnyName(certificate: X509Certificate, names: readonly string[]): boolean {
  return names.some((name) => {
    const match =
      isIP(name) === 0
        ? certificate.checkHost(name, { subject: 'never', wildcards: false })
        : certificate.checkIP(name)
    return match !== undefined
  })
}

/** The names of a certificate, for a message. */
export function describeNames({ subjectAltName }: X509Certificate): string {
  return subjectAltName === undefined ? 'no name (subjectAltName)' : quoteName(subjectAltName)
}

/** Quotes a name from a certificate on one line. It may be untrusted, so it is escaped as JSON. */
export function quoteName(name: string): string {
  return JSON.stringify(name.replaceAll('\n', ', '))
}

export function validityOf({ validFrom, validTo }: X509Certificate): Validity {
  return { from: Date.parse(validFrom), until: Date.parse(validTo) }
}

function parseCertificates(file: NamedFile): NonEmpty<X509Certificate> {
  const parse = (pem: string): X509Certificate => parseCertificate(file, pem)
  const [head, ...rest] = pemBlocks(file, 'CERTIFICATE')
  const all: NonEmpty<X509Certificate> = [parse(head), ...rest.map(parse)]
  const bytes = all.reduce((sum, { raw }) => sum + raw.length, 0)
  if (bytes <= maxCertificateBytes) return all
  const limit = `the limit is ${maxCertificateBytes}`
  throw fileError(file, `the certificates in ${file.path} have ${bytes} bytes; ${limit}`)
}

/** The chain from the first presented certificate to a trusted, self-signed root, if any. */
function buildChain(
  presented: NonEmpty<X509Certificate>,
  trusted: NonEmpty<X509Certificate>,
): readonly X509Certificate[] | undefined {
  // A renewed authority may be listed twice; prefer the one that expires later.
  const all = [...trusted, ...presented].sort((x, y) => validityOf(y).until - validityOf(x).until)
  const chain = [presented[0]]
  for (let last = presented[0]; chain.length <= all.length;) {
    if (isSignedBy(last, last)) {
      const isTrusted = trusted.some(({ fingerprint256 }) => fingerprint256 === last.fingerprint256)
      return isTrusted ? chain : undefined
    }
    const issuer = all.find((each) => isSignedBy(last, each))
    if (issuer === undefined) return undefined
    chain.push(issuer)
    last = issuer
  }
  return undefined
}

function isSignedBy(certificate: X509Certificate, issuer: X509Certificate): boolean {
  return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey)
}

function checkKeyUsage({ keyUsage }: X509Certificate, cert: NamedFile): void {
  for (const [usage, id] of Object.entries(requiredUsages)) {
    if (keyUsage === undefined || keyUsage.includes(id)) continue
    const remedy = 'its extendedKeyUsage must have both serverAuth and clientAuth, or be absent'
    throw fileError(cert, `the certificate in ${cert.path} does not allow ${usage}: ${remedy}`)
  }
}

/** OpenSSL finds the remaining mistakes: weak keys or digests, and malformed revocation lists. */
function createContext(options: SecureContextOptions): SecureContext {
  try {
    return createSecureContext(options)
  } catch (error) {
    const message = `certificate: TLS cannot use these files: ${reasonOf(error)}`
    throw new ConfigError('certificate', message)
  }
}

function chainValidities(
  chain: readonly X509Certificate[],
  { cert, ca }: CredentialFiles,
): CredentialValidity[] {
  return chain.map(
    (each, index): CredentialValidity => ({
      label:
        index === 0
          ? `the certificate in ${cert.path}`
          : `the authority ${quoteName(each.subject)} in ${ca.path} or ${cert.path}`,
      ...validityOf(each),
    }),
  )
}

function crlValidities(crls: readonly string[], file: NamedFile | undefined): CredentialValidity[] {
  return crls.flatMap((pem): CredentialValidity[] => {
    const validity = crlValidity(pem)
    return validity ? [{ label: `the revocation list in ${file?.path}`, ...validity }] : []
  })
}
