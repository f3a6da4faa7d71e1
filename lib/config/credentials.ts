/**
 * What a member shows to prove which host it is, made from the bytes of its files.
 *
 * Whatever would be found wrong by the other member, on the day on which a link breaks, is looked
 * for here and named by file: a key of another certificate, an authority that has not signed it, a
 * name that is not this member's. Time is left out: a certificate that has ended is told of, and
 * does not keep a member from starting that may be the last one. What counts in the end is the
 * platform's judgement at the other member.
 */

import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls'
import { ConfigError, reasonOf } from '../api/errors.js'
import { type Span, spanOfCrl } from './crl.js'
import {
  blocksIn,
  certificatePem,
  fault,
  keyPairPem,
  type NamedFile,
  parseCertificate,
  type Some,
} from './pem.js'

/** The files of a member, read. */
export interface CredentialFiles {
  readonly cert: NamedFile
  readonly key: NamedFile
  readonly ca: NamedFile
  readonly crl: NamedFile | undefined
}

/** Something without which no link comes up, and when it holds. */
export interface Term extends Span {
  /** As in a sentence. */
  readonly what: string
}

export interface Credentials {
  /** For TLS: who this member is, and whom it believes. */
  readonly options: SecureContextOptions
  /** Made of them: that takes a millisecond. */
  readonly context: SecureContext
  readonly terms: readonly Term[]
}

/**
 * All that is shown must fit into a greeting of 16 KiB: the certificates, the names of the
 * authorities, which are less than half of theirs, and up to 3 KiB of keys and signatures. A usual
 * certificate has 500 to 2,000 bytes.
 */
const mostBytes = 8_192

/** Uses of a certificate, where it names any: a member is asked for both. */
const uses = { serverAuth: '1.3.6.1.5.5.7.3.1', clientAuth: '1.3.6.1.5.5.7.3.2' }

/**
 * Checks what the files say. `names`: those of this member.
 *
 * @throws ConfigError
 */
export function credentialsOf(files: CredentialFiles, names: readonly string[]): Credentials {
  const { cert, ca, crl } = files
  const shown = certificatesIn(cert)
  const [own] = shown
  const keyPair = keyPairPem(files)
  const path = pathOf(shown, certificatesIn(ca))
  if (path === undefined) {
    const way = `from the certificate in ${cert.path}, issued by ${quoted(own.issuer)}`
    const must = 'add what is missing, to the first file what lies between'
    throw fault(ca, `no way leads ${way}, to an authority in ${ca.path} that stands alone: ${must}`)
  }
  checkUse(own, cert)
  if (!isForOneOf(own, names)) {
    const called = names.map(quoted).join(' or ')
    throw fault(cert, `the certificate in ${cert.path} is for ${namesIn(own)}, not for ${called}`)
  }
  const lists = crl === undefined ? [] : blocksIn(crl, 'X509 CRL')
  const options: SecureContextOptions = {
    ...keyPair,
    ca: certificatePem(ca),
    ...(crl !== undefined && { crl: [...lists] }),
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
  }
  const ofPath = path.map((each, index) => ({ what: titleOf(each, index, files), ...spanOf(each) }))
  return { options, context: contextOf(options), terms: [...ofPath, ...termsOf(lists, crl)] }
}

/**
 * Whether `certificate` is for one of `names`, by what it names for this very purpose. The subject
 * does not count, nor does a pattern: one certificate is one host.
 */
export function isForOneOf(certificate: X509Certificate, names: readonly string[]): boolean {
  return names.some((name) => {
    const found =
      isIP(name) === 0
        ? certificate.checkHost(name, { subject: 'never', wildcards: false })
        : certificate.checkIP(name)
    return found !== undefined
  })
}

/** For which names `certificate` is. */
export function namesIn({ subjectAltName }: X509Certificate): string {
  return subjectAltName === undefined ? 'no name (subjectAltName)' : quoted(subjectAltName)
}

/** When `certificate` holds. */
export function spanOf({ validFrom, validTo }: X509Certificate): Span {
  return { from: Date.parse(validFrom), until: Date.parse(validTo) }
}

function certificatesIn(file: NamedFile): Some<X509Certificate> {
  const read = (pem: string): X509Certificate => parseCertificate(file, pem)
  const [first, ...others] = blocksIn(file, 'CERTIFICATE')
  const all: Some<X509Certificate> = [read(first), ...others.map(read)]
  const length = all.reduce((sum, { raw }) => sum + raw.length, 0)
  if (length <= mostBytes) return all
  throw fault(
    file,
    `the certificates in ${file.path} have ${length} bytes, ${mostBytes} are the most`,
  )
}

/** From the certificate to an authority that is trusted and has signed itself. */
function pathOf(
  shown: Some<X509Certificate>,
  trusted: Some<X509Certificate>,
): readonly X509Certificate[] | undefined {
  // An authority that was itself renewed may stand there twice.
  const all = [...trusted, ...shown].sort((one, other) => spanOf(other).until - spanOf(one).until)
  const path = [shown[0]]
  for (let last = shown[0]; path.length <= all.length; ) {
    if (isSignedBy(last, last)) {
      const isTrusted = trusted.some(({ fingerprint256 }) => fingerprint256 === last.fingerprint256)
      return isTrusted ? path : undefined
    }
    const next = all.find((each) => isSignedBy(last, each))
    if (next === undefined) return undefined
    path.push(next)
    last = next
  }
  return undefined
}

function isSignedBy(one: X509Certificate, other: X509Certificate): boolean {
  return one.checkIssued(other) && one.verify(other.publicKey)
}

function checkUse({ keyUsage }: X509Certificate, cert: NamedFile): void {
  for (const [use, id] of Object.entries(uses)) {
    if (keyUsage === undefined || keyUsage.includes(id)) continue
    const must = 'it must be for serverAuth and clientAuth, or name no use (extendedKeyUsage)'
    throw fault(cert, `the certificate in ${cert.path} is not for ${use}: ${must}`)
  }
}

// What is left to find: keys and digests that are too weak, a list that is none.
function contextOf(options: SecureContextOptions): SecureContext {
  try {
    return createSecureContext(options)
  } catch (error) {
    const sentence = `certificate: TLS cannot work with these files: ${reasonOf(error)}`
    throw new ConfigError('certificate', sentence)
  }
}

function titleOf(each: X509Certificate, index: number, { cert, ca }: CredentialFiles): string {
  if (index === 0) return `the certificate in ${cert.path}`
  return `the authority ${quoted(each.subject)} in ${ca.path} or ${cert.path}`
}

function termsOf(lists: readonly string[], crl: NamedFile | undefined): Term[] {
  return lists.flatMap((pem) => {
    const span = spanOfCrl(pem)
    return span === undefined ? [] : [{ what: `the list in ${crl?.path}`, ...span }]
  })
}

/** A name in a certificate, in one line. As JSON: it may have come from outside. */
export function quoted(text: string): string {
  return JSON.stringify(text.replaceAll('\n', ', '))
}
