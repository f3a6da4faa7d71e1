/** The certificate that a service presents to its clients: the option `tls`. */

import { resolve } from 'node:path'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { ConfigError, reasonOf } from '../api/errors.js'
import type { ProblemMessages } from '../api/problems.js'
import { checkObject } from '../config/check.js'
import { type CredentialValidity, quoteName, validityOf } from '../config/credentials.js'
import { checkPath, maxFileBytes, readOptionFile, readOptionFileAsync } from '../config/files.js'
import { keyPairPem, type NamedFile, parseCertificate, pemBlocks } from '../config/pem.js'
import type { CertificateSource, CertificateWatcher } from '../peer/certificate-watcher.js'

export interface ServiceCertificate {
  readonly options: SecureContextOptions
  /** In the order of the chain. */
  readonly validities: readonly CredentialValidity[]
}

type Part = NamedFile & { readonly isFile: boolean }

/** Throws ConfigError. */
export function parseTls(name: string, option: unknown): CertificateSource<ServiceCertificate> {
  const given = checkObject<Record<'cert' | 'key', unknown>>(name, option, ['cert', 'key'])
  const [cert, key] = [readPart(`${name}.cert`, given.cert), readPart(`${name}.key`, given.key)]
  return {
    path: cert.path,
    watched: [cert, key].filter(({ isFile }) => isFile).map(({ path }) => path),
    users: 'clients',
    initial: build(name, { cert, key }),
    load: async () => build(name, { cert: await reread(cert), key: await reread(key) }),
  }
}

/** An expired authority is only a warning, because clients may have another path to a root. */
export function certificateProblems(
  { current, warning }: CertificateWatcher<ServiceCertificate>,
  now: number,
): ProblemMessages {
  const [leaf] = current.validities
  const isValid = leaf !== undefined && leaf.from <= now && now < leaf.until
  return isValid
    ? { 'service-certificate-expiring': warning }
    : { 'service-certificate-invalid': warning }
}

function readPart(key: string, value: unknown): Part {
  if (value instanceof Uint8Array || (typeof value === 'string' && value.includes('-----BEGIN'))) {
    return { key, path: `the option ${key}`, bytes: Buffer.from(value), isFile: false }
  }
  const path = resolve(checkPath(key, value))
  return { key, path, bytes: readOptionFile(key, path, maxFileBytes.pem), isFile: true }
}

async function reread(part: Part): Promise<Part> {
  if (!part.isFile) return part
  return { ...part, bytes: await readOptionFileAsync(part.key, part.path, maxFileBytes.pem) }
}

function build(name: string, parts: Record<'cert' | 'key', Part>): ServiceCertificate {
  const { cert } = parts
  try {
    const options = { ...keyPairPem(parts), minVersion: 'TLSv1.2' } as const
    createSecureContext(options)
    const validities = pemBlocks(cert, 'CERTIFICATE').map((pem, index) => {
      const each = parseCertificate(cert, pem)
      const what = index === 0 ? "service's certificate" : `authority ${quoteName(each.subject)}`
      return { label: `the ${what} in ${cert.path}`, ...validityOf(each) }
    })
    return { options, validities }
  } catch (error) {
    const prefix = error instanceof ConfigError ? '' : `${name} cannot be used: `
    throw new ConfigError(name, prefix + reasonOf(error))
  }
}
