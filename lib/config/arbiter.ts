/**
 * Validates the option `arbiter`. It has no default: running without one risks split brain, so the
 * user must write `'none'`.
 */

import { ConfigError } from '../api/errors.js'
import type { EtcdArbiter, EtcdTls, WitnessArbiter } from '../api/options.js'
import type { Address } from '../util/net.js'
import { isLoopback, isPortAsHost, parseHostPort } from './addresses.js'
import {
  checkNumber,
  checkObject,
  checkString,
  invalidValue,
  rejectUnknownKeys,
  urlOf,
} from './check.js'
import { checkPath, maxFileBytes, readOptionFile } from './files.js'
import { certificatePem, keyPairPem, type NamedFile, parseCertificate } from './pem.js'

/** The option `arbiter` with its defaults filled in. */
export type ArbiterConfig = { readonly kind: 'none' } | WitnessConfig | EtcdConfig

export interface WitnessConfig {
  readonly kind: 'witness'
  readonly address: Address
  readonly timeoutMs: number
}

interface EtcdConfig {
  readonly kind: 'etcd'
  /** Each has a scheme and no path. */
  readonly endpoints: readonly URL[]
  readonly prefix: string
  readonly user: string | undefined
  readonly password: string | undefined
  /** The contents of the PEM files. */
  readonly tls: { readonly [Key in keyof EtcdTls]?: Buffer } | undefined
  readonly timeoutMs: number
}

const witnessKeys = ['address', 'timeoutMs']
const etcdKeys = ['endpoints', 'prefix', 'user', 'password', 'tls', 'timeoutMs']
const tlsKeys = ['ca', 'cert', 'key']

/** Keeps hotpair's keys apart from those of other users of the same etcd. */
const defaultPrefix = '/hotpair/'
const defaultTimeoutMs = 1_000
const maxEndpoints = 9

/** Validates the option. `hasSecret` says whether the pair has a secret. Throws ConfigError. */
export function parseArbiter(option: unknown, hasSecret: boolean): ArbiterConfig {
  if (option === 'none') return { kind: 'none' }
  const form = "must be 'none', { witness: { … } } or { etcd: { … } }"
  if (typeof option !== 'object' || option === null) throw invalidValue('arbiter', form, option)
  rejectUnknownKeys(option, new Set(['witness', 'etcd']), 'arbiter.')
  const { witness, etcd }: { readonly witness?: unknown; readonly etcd?: unknown } = option
  if ((witness === undefined) === (etcd === undefined)) throw invalidValue('arbiter', form, option)
  return witness === undefined ? parseEtcd(etcd) : parseWitness(witness, hasSecret)
}

/**
 * Identifies the arbiter in the handshake, so the format is fixed. Members pair only while they use
 * the same arbiter, because each of two could grant a claim.
 */
export function arbiterIdentity(arbiter: ArbiterConfig): string {
  switch (arbiter.kind) {
    case 'none':
      return 'none'
    case 'witness':
      return `witness ${arbiter.address.host}:${arbiter.address.port}`
    case 'etcd': {
      const origins = arbiter.endpoints.map(({ origin }) => origin).sort()
      return `etcd ${origins.join(' ')} ${arbiter.prefix}`
    }
  }
}

/** The reverse of `arbiterIdentity` for a witness. The timeout is that of `own`, if it has one. */
export function witnessNamed(identity: string, own: ArbiterConfig): WitnessConfig | undefined {
  const [, host, port] = /^witness (.+):(\d+)$/.exec(identity) ?? []
  if (host === undefined) return undefined
  const timeoutMs = own.kind === 'none' ? defaultTimeoutMs : own.timeoutMs
  return { kind: 'witness', address: { host, port: Number(port) }, timeoutMs }
}

function parseWitness(value: unknown, hasSecret: boolean): WitnessConfig {
  const key = 'arbiter.witness'
  const given = checkObject<WitnessArbiter>(key, value, witnessKeys)
  const address = parseHostPort(`${key}.address`, given.address)
  if (!hasSecret && !isLoopback(address.host)) {
    throw new ConfigError(
      'secret',
      `secret is required because the witness host ${address.host} is not loopback: ` +
        'give the members and the witness the same secret',
    )
  }
  return { kind: 'witness', address, timeoutMs: parseTimeout(`${key}.timeoutMs`, given.timeoutMs) }
}

function parseEtcd(value: unknown): EtcdConfig {
  const key = 'arbiter.etcd'
  const given = checkObject<EtcdArbiter>(key, value, etcdKeys)
  const { prefix = defaultPrefix, user, password, tls } = given
  requireBothOrNeither(key, { user, password })
  return {
    kind: 'etcd',
    endpoints: parseEndpoints(`${key}.endpoints`, given.endpoints, tls !== undefined),
    prefix: checkString(`${key}.prefix`, prefix, 1, 200),
    user: user === undefined ? undefined : checkString(`${key}.user`, user, 1, 200),
    password: password === undefined ? undefined : checkPassword(`${key}.password`, password),
    tls: tls === undefined ? undefined : parseTls(`${key}.tls`, tls),
    timeoutMs: parseTimeout(`${key}.timeoutMs`, given.timeoutMs),
  }
}

function parseEndpoints(key: string, value: unknown, hasTls: boolean): readonly URL[] {
  const list: readonly unknown[] = Array.isArray(value) ? value : [value]
  if (list.length < 1 || list.length > maxEndpoints) {
    throw invalidValue(key, `must have 1 to ${maxEndpoints} addresses`, list.length)
  }
  const form = "must be like 'https://etcd-1:2379': a scheme, a host, a port and nothing else"
  return list.map((each) => {
    const url = typeof each === 'string' ? urlOf(each) : undefined
    const isHttp = url?.protocol === 'http:'
    const isOrigin = url?.pathname === '/' && url.search === '' && url.username === ''
    if (url === undefined || !(isHttp || url.protocol === 'https:') || !isOrigin) {
      throw invalidValue(key, form, each)
    }
    if (isPortAsHost(url.hostname)) throw invalidValue(key, form, each)
    if (isHttp && hasTls) throw invalidValue(key, 'must start with https:// when tls is set', each)
    return url
  })
}

/** Reads the PEM files of a TLS client. Throws ConfigError. */
export function parseTls(key: string, value: unknown): EtcdConfig['tls'] {
  const { ca, cert, key: privateKey } = checkObject<EtcdTls>(key, value, tlsKeys)
  requireBothOrNeither(key, { cert, key: privateKey })
  return {
    ...(ca !== undefined && { ca: authoritiesPem(readPem(`${key}.ca`, ca)) }),
    ...(cert !== undefined &&
      keyPairPem({ cert: readPem(`${key}.cert`, cert), key: readPem(`${key}.key`, privateKey) })),
  }
}

function readPem(key: string, path: unknown): NamedFile {
  return { key, path: checkPath(key, path), bytes: readOptionFile(key, path, maxFileBytes.pem) }
}

/** OpenSSL stops at the first damaged certificate; if that is the first one, it trusts nothing. */
function authoritiesPem(file: NamedFile): Buffer {
  const pem = certificatePem(file)
  parseCertificate(file, pem)
  return pem
}

function requireBothOrNeither(parentKey: string, two: Readonly<Record<string, unknown>>): void {
  const names = Object.keys(two)
  const missing = names.filter((name) => two[name] === undefined)
  if (missing.length !== 1) return
  const key = `${parentKey}.${missing[0]}`
  throw new ConfigError(key, `${key} is missing: set both ${names.join(' and ')}, or neither`)
}

/** The message omits the value, because it may end up in a log. */
function checkPassword(key: string, value: unknown): string {
  if (typeof value === 'string' && value.length > 0) return value
  throw new ConfigError(key, `${key} must be a string that is not empty`)
}

function parseTimeout(key: string, value: unknown): number {
  return checkNumber(key, value ?? defaultTimeoutMs, 50, 60_000, false)
}
