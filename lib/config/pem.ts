/**
 * Parses PEM files and rewrites their blocks in the standard layout. OpenSSL silently skips a block
 * that is indented or shares a line with another, so TLS is given these blocks, never the file.
 */

import { createPrivateKey, X509Certificate } from 'node:crypto'
import { ConfigError, reasonOf } from '../api/errors.js'
import { decodeText } from './encoding.js'

/** A file and the option that names it. */
export interface NamedFile {
  readonly key: string
  readonly path: string
  readonly bytes: Buffer
}

export type NonEmpty<Value> = readonly [Value, ...Value[]]

type Label = 'CERTIFICATE' | 'PRIVATE KEY' | 'X509 CRL'

/** A block after other text on its line is commented out, and must not become trusted. */
const block = /-----BEGIN (?<=(?:^|-----)\s*-----BEGIN )([A-Z\d ]+)-----([^-]+)-----END \1-----/gm

const notText = 'is not UTF-8 or UTF-16 text: convert a DER or PKCS #12 file to PEM'

/** The blocks whose label ends with `label`, such as `RSA PRIVATE KEY`. Throws ConfigError. */
export function pemBlocks(file: NamedFile, label: Label): NonEmpty<string> {
  const { text, isValid } = decodeText(file.bytes)
  const [first, ...others] = [...text.matchAll(block)]
    .filter(([, name = '']) => name.endsWith(label) && !name.startsWith('ENCRYPTED'))
    .map(([, name, body = '']) => {
      const lines = body.replace(/\s+/g, '').replace(/.{1,64}/g, '$&\n')
      return `-----BEGIN ${name}-----\n${lines}-----END ${name}-----\n`
    })
  if (first !== undefined) return [first, ...others]
  const cause = isValid ? whyMissing(text, label) : notText
  throw fileError(file, `${file.path} ${cause}`)
}

function whyMissing(text: string, label: Label): string {
  if (label === 'PRIVATE KEY' && /BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(text)) {
    return 'is encrypted: remove the passphrase with `openssl pkey`'
  }
  if (text.includes(`${label}-----`)) return `has a PEM block ${label} that is truncated or damaged`
  return `has no PEM block that starts with BEGIN ${label}`
}

/** All certificates of the file, for TLS. Throws ConfigError. */
export function certificatePem(file: NamedFile): Buffer {
  return Buffer.from(pemBlocks(file, 'CERTIFICATE').join(''))
}

/** Parses the first certificate in `pem`, which is from `file`. Throws ConfigError. */
export function parseCertificate(file: NamedFile, pem: string | Buffer): X509Certificate {
  try {
    return new X509Certificate(pem)
  } catch (error) {
    throw fileError(file, `a certificate in ${file.path} cannot be read: ${reasonOf(error)}`)
  }
}

/** A certificate chain and its private key, for TLS. Throws ConfigError unless they match. */
export function keyPairPem({
  cert,
  key,
}: Record<'cert' | 'key', NamedFile>): Record<'cert' | 'key', Buffer> {
  const pem = { cert: certificatePem(cert), key: Buffer.from(pemBlocks(key, 'PRIVATE KEY')[0]) }
  const leaf = parseCertificate(cert, pem.cert)
  try {
    if (leaf.checkPrivateKey(createPrivateKey(pem.key))) return pem
  } catch (error) {
    throw fileError(key, `the key in ${key.path} cannot be read: ${reasonOf(error)}`)
  }
  throw fileError(key, `the key in ${key.path} does not match the certificate in ${cert.path}`)
}

export function fileError({ key }: NamedFile, message: string): ConfigError {
  return new ConfigError(key, `${key}: ${message}`)
}
