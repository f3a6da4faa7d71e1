/** `hotpair check`: validates settings files, each alone and against each other. */

import { agree, agreementOf, settingsOf } from '../../api/agreement.js'
import { ConfigError } from '../../api/errors.js'
import { isLoopback } from '../../config/addresses.js'
import type { SettingsObject, Warn } from '../../config/check.js'
import type { Config } from '../../config/index.js'
import { findMember, resolveValues, settingsFor } from '../../config/settings-values.js'
import { checkPartitionSettings } from '../../partitions/settings.js'
import { CertificateWatcher } from '../../peer/certificate-watcher.js'
import { systemClock } from '../../runtime/clock.js'
import { certificateProblems, parseTls } from '../../service/certificate.js'
import { type Address, formatAddress } from '../../util/net.js'
import { exitWithUsage, parseFlags, parseOrExit } from '../args.js'
import { checkSettings, readSettingsFile, type SettingsFile } from '../config-file.js'
import { checkMemberFile, checkMemberSettings, type MemberSettings } from '../member-config.js'
import { print, printJson, printWarning } from '../output.js'
import { isPartitionsFile, rejectMemberFlag } from '../partitions-file.js'
import { checkWitnessFile, isWitnessFile, witnessErrors } from '../witness-file.js'

const usage = `usage: hotpair check FILE [FILE | --member ID] [WITNESS_FILE] [--lenient] [--json]

Validate the settings files of 'hotpair run' without starting anything. Given the files of both
members, or one file that names no member, also check that they form a pair. The file of
'hotpair witness' can be checked alone, or against those of its members.

options:
  --member ID  Check the file for this member only, as 'hotpair run' would read it
  --lenient    Only warn of dubious values, with which a member still starts
  --json       Print one line of JSON: { "isValid", "errors" }

example:
  hotpair check a.jsonc b.jsonc

exit codes:
  0  the settings are valid
  1  the settings have errors
  2  invalid arguments`

export function checkCommand(args: readonly string[]): void {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const [dubious, warnings] = [new Set<string>(), new Set<string>()]
  const warn: Warn = (message, level) => {
    if (level === 'harmless' || options.isLenient) warnings.add(message)
    else dubious.add(message)
  }
  const found = errorsOf(options, warn)
  const errors = [...dubious, ...found]
  const names = options.paths.join(' and ')
  const isValid = errors.length === 0
  if (options.isJson) printJson({ isValid, errors, isFit: isValid, misfits: errors })
  else if (errors.length === 0) print(`OK  ${names}`)
  else print(`FAIL  ${names}:`, ...errors.map((error) => `  ${error}`))
  for (const warning of warnings) {
    if (options.isJson) printWarning(warning)
    else print(`  warning: ${warning}`)
  }
  if (dubious.size > 0 && !options.isJson)
    print('A member starts with a dubious value; --lenient only warns of it.')
  process.exitCode = errors.length === 0 ? 0 : 1
}

function errorsOf({ paths, member: flag }: Options, warn: Warn): readonly string[] {
  const read = paths.map((path) => orError(() => readSettingsFile(path, warn)))
  const files = read.filter((each) => typeof each === 'object')
  const witnessFile = files.find(({ given }) => isWitnessFile(given))
  const others = files.filter((file) => file !== witnessFile)
  if (others.length > 2 || others.some(({ given }) => isWitnessFile(given)))
    exitWithUsage('expected the files of at most two members and one witness', usage)
  if (flag !== undefined && others.length > 1) exitWithUsage('--member takes only one file', usage)
  const isAlone = paths.length === (witnessFile ? 2 : 1)
  const results = others.map((file) => settingsOrError(file, { isAlone, flag }, warn))
  const members = results.filter((each) => typeof each === 'object').flat()
  const [one, other] = members
  const errors = [
    ...[...read, ...results].filter((each) => typeof each === 'string'),
    ...(one && other ? pairErrors([one, other]) : []),
  ]
  if (witnessFile === undefined) return errors
  const witness = orError(() => checkSettings(witnessFile, checkWitnessFile, warn))
  if (typeof witness === 'string') return [...errors, witness]
  return [
    ...errors,
    ...new Set(members.flatMap(({ config }) => witnessErrors(witness, config, warn))),
  ]
}

function orError<Result>(read: () => Result): Result | string {
  try {
    return read()
  } catch (error) {
    if (error instanceof ConfigError) return error.message
    throw error
  }
}

interface Options {
  readonly paths: readonly string[]
  readonly member: string | undefined
  readonly isLenient: boolean
  readonly isJson: boolean
}

function parseOptions(args: readonly string[]): Options | 'help' {
  const { values, positionals: paths } = parseFlags(args, {
    member: { type: 'string' },
    lenient: { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  if (paths.length < 1 || paths.length > 3) {
    throw new ConfigError('file', `expected one to three files, got ${paths.length}`)
  }
  return { paths, member: values.member, isLenient: values.lenient, isJson: values.json }
}

/** The members of the file. A valid partitions file gives none, as it has no peer to compare with. */
function settingsOrError(
  file: SettingsFile,
  { isAlone, flag }: { readonly isAlone: boolean; readonly flag: string | undefined },
  onWarning: Warn,
): readonly MemberSettings[] | string {
  const check = (given: SettingsObject, warn: Warn) => {
    if (isPartitionsFile(given)) {
      rejectMemberFlag(flag)
      checkPartitions(given, warn)
      return []
    }
    const isForBoth = isAlone && findMember(given, flag) === undefined
    const members = isForBoth
      ? (['a', 'b'] as const).map((id) => checkMemberSettings(settingsFor(given, id), warn))
      : [checkMemberFile(given, warn, flag)]
    for (const member of members) checkServiceCertificate(member, warn)
    return members
  }
  return orError(() => checkSettings(file, check, onWarning))
}

function checkPartitions(given: SettingsObject, warn: Warn): void {
  let member: MemberSettings | undefined
  checkPartitionSettings(resolveValues(given), warn, (...file) => {
    member = checkMemberSettings(...file)
    return member
  })
  // All partitions share one certificate.
  if (member) checkServiceCertificate(member, warn)
}

/** Finds the problems that the member would report. One that expires soon does not fail the check. */
function checkServiceCertificate({ service }: MemberSettings, fail: Warn): void {
  const { tls, listen, http, behindTlsProxy } = service
  if (tls === undefined || !(listen || (http && !behindTlsProxy))) return
  const options = { clock: systemClock, onFault: () => {} }
  const watcher = new CertificateWatcher(parseTls('service.tls', tls), options)
  const { 'service-certificate-invalid': invalid, 'service-certificate-expiring': expiring } =
    certificateProblems(watcher, systemClock.wall())
  if (invalid !== undefined) fail(invalid)
  if (expiring !== undefined) printWarning(expiring)
}

/** One message for each reason why two valid files do not form a pair. */
export function pairErrors(files: readonly [MemberSettings, MemberSettings]): readonly string[] {
  const [{ config: one }, { config: other }] = files
  if (one.pair !== other.pair) return [`pair differs: '${one.pair}' and '${other.pair}'`]
  if (one.member === other.member) {
    return [`both files are for member ${one.member}; one must be for a and one for b`]
  }
  return [
    ...addressErrors(one, other),
    ...credentialErrors(one, other),
    ...settingErrors(one, other),
    ...(one.connector?.broker === other.connector?.broker ? [] : ['the brokers differ']),
    ...storageErrors(one, other),
    ...operatorErrors(...files),
    ...serviceErrors(...files),
  ]
}

/** A difference that a running pair bridges is still an error, because it is not meant to stay. */
function settingErrors(one: Config<unknown>, other: Config<unknown>): readonly string[] {
  const agreed = settingsOf(agree(agreementOf(one), other.settings))
  const effectOf = (key: string) => {
    if (key in agreed) return ` (both use ${agreed[key]} until they match)`
    if (key !== 'arbiter') return ''
    return [one, other].some(({ arbiter }) => arbiter.kind === 'etcd')
      ? ' (a change of etcd needs a stop of both members)'
      : ' (edit both files before you restart a member)'
  }
  return Object.keys(one.settings)
    .filter((key) => one.settings[key] !== other.settings[key])
    .map((key) => `${key} differs: ${one.settings[key]} and ${other.settings[key]}${effectOf(key)}`)
}

function addressErrors(one: Config<unknown>, other: Config<unknown>): readonly string[] {
  const [a, b] = addressesByMember(one)
  const [otherA, otherB] = addressesByMember(other)
  if (a === otherA && b === otherB) return []
  if (a === otherB && b === otherA) {
    return [`members.a and members.b are swapped: a is ${a} in one file, ${otherA} in the other`]
  }
  return [
    ...(a === otherA ? [] : [`members.a differs: ${a} and ${otherA}`]),
    ...(b === otherB ? [] : [`members.b differs: ${b} and ${otherB}`]),
  ]
}

function addressesByMember({ member, addresses }: Config<unknown>): readonly [string, string] {
  const join = (list: readonly Address[]) => list.map(formatAddress).join(' ')
  const [self, peer] = [join(addresses.self), join(addresses.peer)]
  return member === 'a' ? [self, peer] : [peer, self]
}

function credentialErrors(one: Config<unknown>, other: Config<unknown>): readonly string[] {
  const hasSecrets = one.secrets.length + other.secrets.length > 0
  const isShared = one.secrets.some((secret) => other.secrets.includes(secret))
  const isOneSided = (one.certificate === undefined) !== (other.certificate === undefined)
  return [
    ...(hasSecrets && !isShared ? ['the members have no secret in common'] : []),
    ...(isOneSided ? ['only one member has a certificate'] : []),
  ]
}

function storageErrors(one: Config<unknown>, other: Config<unknown>): readonly string[] {
  const [first, second] = [one.storage, other.storage]
  if (first === undefined || second === undefined) {
    return first === second ? [] : ['only one member has storage']
  }
  const errors = first.sync === second.sync ? [] : ['storage.sync differs']
  if (first.copies !== second.copies) errors.push('storage.copies differs')
  if (JSON.stringify(first.archive) !== JSON.stringify(second.archive))
    errors.push('storage.archive differs')
  const { self, peer } = one.addresses
  const isOneHost = [...self, ...peer].every(({ host }) => isLoopback(host))
  if (!isOneHost || first.folder !== second.folder) return errors
  return [...errors, `storage.folder is ${first.folder} for both members on one host`]
}

function serviceErrors(first: MemberSettings, second: MemberSettings): readonly string[] {
  const [one, other] = [first.service, second.service]
  const isShared = [one.token].flat().some((token) => [other.token].flat().includes(token))
  const errors = isShared ? [] : ['service.token differs']
  for (const key of [
    'listen',
    'http',
    'tls',
    'authenticate',
    'expose',
    'canWatch',
    'origins',
    'behindTlsProxy',
    'lenientArguments',
  ] as const) {
    if (!one[key] !== !other[key]) errors.push(`only one member has service.${key}`)
  }
  const { self, peer } = first.config.addresses
  if (![...self, ...peer].every(({ host }) => isLoopback(host))) return errors
  const shared = [one.listen, one.http].filter(
    (each) =>
      each !== undefined && !each.endsWith(':0') && [other.listen, other.http].includes(each),
  )
  return [...errors, ...shared.map((each) => `service uses ${each} for both members on one host`)]
}

function operatorErrors(first: MemberSettings, second: MemberSettings): readonly string[] {
  const [one, other] = [first.operatorConfig, second.operatorConfig]
  if (one === undefined || other === undefined) return []
  const errors: string[] = []
  if (one.token !== other.token) errors.push('operator.token differs')
  const { self, peer } = first.config.addresses
  const isOneHost = [...self, ...peer].every(({ host }) => isLoopback(host))
  if (isOneHost && one.port === other.port && one.host === other.host) {
    errors.push(`operator.listen is ${formatAddress(one)} for both members on one host`)
  }
  for (const [{ peer: url }, { port }] of [
    [one, other],
    [other, one],
  ] as const) {
    // An https URL names a proxy, whose port may differ from the member's.
    if (url === undefined || url.protocol === 'https:' || Number(url.port || 80) === port) continue
    errors.push(`operator.peer is ${url.host}, but the peer listens on port ${port}`)
  }
  return errors
}
