/**
 * Finds the endpoints, the token and the certificates with which a command reaches a service. Flags
 * override `--config`, which overrides the environment.
 */

import { statSync } from 'node:fs'
import { ConfigError } from '../../api/errors.js'
import { isLoopback, parseHostPort, parseListen, reachableAddress } from '../../config/addresses.js'
import {
  checkObject,
  checkString,
  checkToken,
  type SettingsObject,
  withoutCredentials,
} from '../../config/check.js'
import { maxFileBytes, readOptionFile } from '../../config/files.js'
import { pemBlocks } from '../../config/pem.js'
import { findMember, resolveValues, settingsFor } from '../../config/settings-values.js'
import { parseLayout, partitionOf } from '../../partitions/layout.js'
import { accessKeys } from '../../service/options.js'
import { attempt } from '../../util/attempt.js'
import { formatAddress } from '../../util/net.js'
import { readSettings, tokenFromEnv, tokenInFile } from '../config-file.js'
import { connectableUrl } from '../output.js'
import { isPartitionsFile, partitionFlag } from '../partitions-file.js'
import type { QueryFlags } from '../query.js'

/** Those of a pair from `hotpair init` without addresses. */
const defaultEndpoints = ['127.0.0.1:7500', '127.0.0.1:7501']

interface TargetFlags extends QueryFlags {
  readonly 'partition-key'?: string | undefined
  readonly ca?: string | undefined
}

export interface Target {
  /** With `http`, the endpoints are URLs, which say whether they use TLS. */
  readonly protocol: 'tcp' | 'tls' | 'http'
  readonly endpoints: readonly string[]
  readonly pair: string | undefined
  readonly token: string | undefined
  /** The PEM blocks of `--ca`, which are then the only trusted ones. */
  readonly ca: readonly string[] | undefined
  /** The PEM blocks of `service.tls.cert`, as far as this user can read them. */
  readonly configured: readonly string[]
}

/** What a client needs of a settings file. Its user may be unable to read the secret and the keys. */
interface ServiceFile {
  readonly pair: string
  readonly endpoints: readonly string[]
  readonly tokens: readonly string[]
  /** Undefined without `service.tls`. */
  readonly certificates: readonly string[] | undefined
}

/** Throws ConfigError. */
export function findTarget(flags: TargetFlags, env: NodeJS.ProcessEnv): Target {
  const { config = [], url = [], 'token-file': tokenFile } = flags
  if (config.length === 0) rejectPartition(flags)
  const read = (path: string, warn?: () => void) =>
    readSettings(path, (given) => readMembers(given, flags, env), warn)
  const named = config.flatMap((path) => read(path))
  const isAlone = config.length === 1 && url.length === 0
  const files = [...named, ...(isAlone ? peerFileOf(config[0] ?? '', named, read) : [])]
  const [pair, otherPair] = new Set(files.map((file) => file.pair))
  if (otherPair !== undefined) {
    throw new ConfigError('--config', `the files are for two pairs, '${pair}' and '${otherPair}'`)
  }
  const sources: readonly (readonly [key: string, addresses: readonly string[]])[] = [
    ['--url', url],
    ['--config', files.flatMap((file) => file.endpoints)],
    ['HOTPAIR_SERVICE_URL', env['HOTPAIR_SERVICE_URL']?.match(/[^\s,]+/g) ?? []],
  ]
  const [key, addresses] = sources.find(([, list]) => list.length > 0) ?? ['', defaultEndpoints]
  const endpoints = [...new Set(addresses.map((address) => parseEndpoint(key, address)))]
  const ca = flags.ca === undefined ? undefined : certificatesIn('--ca', flags.ca)
  const hasTls = ca !== undefined || files.some((file) => file.certificates !== undefined)
  const token =
    tokenFile === undefined ? commonToken(files) : tokenInFile('--token-file', tokenFile)
  return {
    protocol: protocolOf(key, endpoints, hasTls),
    endpoints,
    pair,
    token: token ?? tokenFromEnv(env, 'HOTPAIR_SERVICE_TOKEN'),
    ca,
    configured: files.flatMap((file) => file.certificates ?? []),
  }
}

/**
 * A member's file has only its own address, so `a.jsonc` is completed by a `b.jsonc` beside it. That must
 * have the same owner, because its address gets the token.
 */
function peerFileOf(
  path: string,
  [own, second]: readonly ServiceFile[],
  read: (path: string, warn: () => void) => readonly ServiceFile[],
): readonly ServiceFile[] {
  const other = path.replace(/(?<![A-Za-z0-9])[ab](?=\.\w+$)/, (id) => (id === 'a' ? 'b' : 'a'))
  if (other === path || own?.endpoints.length !== 1 || second) return []
  const kindOf = ({ pair, endpoints, certificates }: ServiceFile) =>
    JSON.stringify([pair, /^https?:/.exec(endpoints.join())?.[0], certificates === undefined])
  const found = attempt(() => {
    const [one, two] = [statSync(path), statSync(other)]
    return two.isFile() && one.uid === two.uid ? read(other, () => {}) : []
  })
  const isLocal = (file: ServiceFile) => protocolOf('', file.endpoints, false) === 'tcp'
  return (
    found?.filter(
      (each) =>
        kindOf(each) === kindOf(own) && (own.certificates || isLocal(each) === isLocal(own)),
    ) ?? []
  )
}

/** A port alone means this host. */
function parseEndpoint(key: string, given: string): string {
  if (!given.includes('@')) return given.trim().replace(/^:?(\d+)$/, '127.0.0.1:$1')
  const shown = JSON.stringify(withoutCredentials(given))
  throw new ConfigError(key, `${key} must have no login, unlike ${shown}; use --token-file`)
}

function protocolOf(
  key: string,
  endpoints: readonly string[],
  hasTls: boolean,
): Target['protocol'] {
  const urls = endpoints.filter((endpoint) => /^https?:\/\//i.test(endpoint))
  if (urls.length === endpoints.length) return 'http'
  if (urls.length > 0) throw new ConfigError(key, `${key} must give only URLs or only host:port`)
  const hosts = endpoints.map((endpoint) => parseHostPort(key, endpoint).host)
  return hasTls || !hosts.every(isLoopback) ? 'tls' : 'tcp'
}

/** During a rotation, only one of a member's tokens may work for its peer. */
function commonToken(files: readonly ServiceFile[]): string | undefined {
  const all = files.flatMap(({ tokens }) => tokens)
  return all.find((token) => files.every(({ tokens }) => tokens.includes(token))) ?? all[0]
}

/** A file that names no member stands for both. */
function readMembers(
  given: SettingsObject,
  flags: TargetFlags,
  env: NodeJS.ProcessEnv,
): readonly ServiceFile[] {
  if (isPartitionsFile(given)) return [readServiceFile(resolveValues(given, { env }), flags, false)]
  const member = findMember(given, undefined, env)
  const isLocal = member !== undefined || !('members' in given)
  const members = member === undefined ? (['a', 'b'] as const) : [member]
  return members.map((id) => readServiceFile(settingsFor(given, id, env), flags, isLocal))
}

/** With `isLocal`, plain HTTP on a wildcard address is reached through loopback. */
function readServiceFile(given: SettingsObject, flags: TargetFlags, isLocal: boolean): ServiceFile {
  if (given['service'] === undefined || given['service'] === false) {
    throw new ConfigError('service', 'service is missing, so no calls are accepted')
  }
  const keys = [...accessKeys, 'tokenFile']
  const service = checkObject<SettingsObject>('service', given['service'], keys)
  const access = {
    tokens: flags['token-file'] === undefined ? tokensOf(service) : [],
    certificates: service['tls'] === undefined ? undefined : chainOf(service['tls']),
  }
  if (isPartitionsFile(given)) {
    const { pair, a, b } = choosePartition(given, flags)
    return { ...access, pair, endpoints: [a.service, b.service] }
  }
  rejectPartition(flags)
  const endpoints = flags.url === undefined ? [endpointOf(service, given, isLocal)] : []
  return { ...access, pair: checkString('pair', given['pair'], 1, 64), endpoints }
}

/** A member refuses more than two. */
function tokensOf({ token = [], tokenFile = [] }: SettingsObject): readonly string[] {
  return [
    ...[token]
      .flat()
      .slice(0, 2)
      .map((each) => checkToken('service.token', each)),
    ...[tokenFile]
      .flat()
      .slice(0, 2)
      .map((path) => tokenInFile('service.tokenFile', path)),
  ]
}

function endpointOf(service: SettingsObject, given: SettingsObject, isLocal: boolean): string {
  const { listen, http, tls, behindTlsProxy } = service
  const key = listen === undefined ? 'service.http' : 'service.listen'
  if ((listen ?? http) === undefined) {
    throw new ConfigError(key, 'service has neither listen nor http; pass --url')
  }
  const { host, port } = parseListen(key, listen ?? http)
  if (port === 0) throw new ConfigError(key, `${key} has no fixed port; pass --url`)
  const isPlainHttp = listen === undefined && (tls === undefined || behindTlsProxy === true)
  if (isPlainHttp && isLocal) return connectableUrl(`http://${formatAddress({ host, port })}`)
  const address = formatAddress(reachableAddress({ host, port }, given))
  return listen === undefined ? `${isPlainHttp ? 'http' : 'https'}://${address}` : address
}

function choosePartition(given: SettingsObject, { partition, 'partition-key': key }: TargetFlags) {
  const layout = parseLayout(given)
  if ((key === undefined) === (partition === undefined)) {
    throw new ConfigError('--partition', 'pass either --partition or --partition-key')
  }
  const index = key === undefined ? partition : String(partitionOf(key, layout.partitions.length))
  return partitionFlag(layout, index)
}

function rejectPartition(flags: TargetFlags): void {
  if ((flags.partition ?? flags['partition-key']) === undefined) return
  const text = '--partition and --partition-key need --config with a partitions file'
  throw new ConfigError('--partition', text)
}

function chainOf(tls: unknown): readonly string[] {
  const { cert } = checkObject<SettingsObject>('service.tls', tls, ['cert', 'key'])
  const key = 'service.tls.cert'
  return typeof cert === 'string' && cert.includes('-----BEGIN')
    ? pemBlocks({ key, path: key, bytes: Buffer.from(cert) }, 'CERTIFICATE')
    : readableCertificates(cert)
}

/** None if the file is unusable, for example because it is on another host. */
export function readableCertificates(path: unknown): readonly string[] {
  try {
    return certificatesIn('certificate', path)
  } catch (error) {
    if (error instanceof ConfigError) return []
    throw error
  }
}

function certificatesIn(key: string, path: unknown): readonly string[] {
  const bytes = readOptionFile(key, path, maxFileBytes.pem)
  return pemBlocks({ key, path: String(path), bytes }, 'CERTIFICATE')
}
