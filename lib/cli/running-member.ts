/** A member as `hotpair run` keeps it: with its log, its operator server, its hook and its `feed`. */

import { once } from 'node:events'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ConfigError, type PairError, reasonOf } from '../api/errors.js'
import type { Member } from '../api/member.js'
import type { AnyDeclarations } from '../api/service.js'
import { type MqttOptions, mqtt } from '../connectors/mqtt/index.js'
import { judge } from '../health/verdict.js'
import { openPairMember } from '../member/member.js'
import { commandAddressWaitMs, waitForOwnAddress } from '../member/own-address.js'
import { EventLog } from '../operator/event-log.js'
import { type Operator, serveWithEventLog } from '../operator/http/server.js'
import { type Notifier, notifyRoles } from '../operator/notify/index.js'
import { describeCause, eventText } from '../operator/text/events.js'
import { systemClock } from '../runtime/clock.js'
import { type AppModule, exportedFunction } from '../service/app-module.js'
import type { Authenticate, CanWatch } from '../service/gateway/access-hooks.js'
import { openServiceHost, type ServiceServer } from '../service/server.js'
import { printableBlock } from '../util/printable.js'
import { noteFailingDisk } from './exit.js'
import type { MemberSettings } from './member-config.js'
import { connectableUrl, print, printError, printJson, printWarning } from './output.js'

const handOverPollMs = 250
/** An aborted opening may still wait for a broker or a disk. It has accepted nothing, so it is left. */
const abortGraceMs = 1_000

/** Faults whose cause is an error of the application. */
const thrownCodes: readonly string[] = [
  'ERR_HOTPAIR_PROCESS_THREW',
  'ERR_HOTPAIR_HANDLER',
  'ERR_HOTPAIR_PRIMARY_TASK',
  'ERR_HOTPAIR_EFFECT',
]

/** Printed even with `--quiet`. */
const warningCodes =
  /^ERR_HOTPAIR_(LAST_COPY|STATE_LOST|STORAGE|ARCHIVE|RESULTS_DIFFER|MIGRATE|UNKNOWN_EFFECT|SUSPECT|INPUTS_LOST|OUTPUT_CONFLICT|OUTPUTS_REPEATED|MESSAGE|STREAM|BROKER_REFUSED|PARTITIONS|INVARIANT)/

type Server = ServiceServer<unknown, object, object, AnyDeclarations>
type MovableMember = Member<unknown> & { movePeer(host: string): void }

/** Called once the member is open. `signal` aborts just before the member is closed. */
type Feed = (
  member: Member<unknown>,
  context: {
    readonly signal: AbortSignal
    readonly server: Server | undefined
    readonly partition: number | undefined
  },
) => Promise<void> | void

export interface RunOptions {
  /** The path of the application's module. */
  readonly path: string
  readonly settings: MemberSettings
  readonly isQuiet: boolean
  readonly isJson: boolean
  /** Begins each line, if this process has several members. */
  readonly partition?: number
  /** How many members share this host's memory. Default 1. */
  readonly membersOnHost?: number
}

export class RunningMember {
  readonly member: MovableMember
  /** Resolves when the member has stopped by itself, or should because its `feed` has failed. */
  readonly failed: Promise<void>
  /** The member has `storage`, but closed with input that neither its disk nor its peer has. */
  hasLostInput = false
  readonly #server: Server | undefined
  readonly #options: RunOptions
  readonly #shutdown = new AbortController()
  #fail: () => void = () => {}
  #operator: Operator | undefined
  #notifier: Notifier | undefined
  /** The message and top stack frame of the error that was printed last. */
  #lastOrigin: string | undefined

  /**
   * Rejects as `openMember` does. Resolves with undefined if `stop` aborts first; the caller must
   * then end the process. Afterwards `stop` has no effect, because `close` has more to do.
   */
  static async open(
    module: AppModule,
    options: RunOptions,
    stop: AbortSignal,
  ): Promise<RunningMember | undefined> {
    if (stop.aborted) return undefined
    const opening = new AbortController()
    const abort = () => opening.abort()
    const { signal } = opening
    const abandoned = once(signal, 'abort').then(() => sleep(abortGraceMs, undefined))
    stop.addEventListener('abort', abort)
    try {
      return await Promise.race([RunningMember.#open(module, options, signal), abandoned])
    } catch (error) {
      if (signal.aborted) return undefined
      throw error
    } finally {
      stop.removeEventListener('abort', abort)
    }
  }

  static async #open(
    module: AppModule,
    options: RunOptions,
    signal: AbortSignal,
  ): Promise<RunningMember> {
    const { app, service, appVersion, exports } = module
    const { path, settings } = options
    const feed = exportedFunction<Feed>(exports, 'feed', path)
    // Without MQTT the name has no meaning here, and the module may use it for anything.
    const messageId =
      settings.mqtt && exportedFunction<MqttOptions['messageId']>(exports, 'messageId', path)
    const hook = <Type>(name: 'authenticate' | 'canWatch') => {
      const found = settings.service[name] ? exportedFunction<Type>(exports, name, path) : undefined
      if (found !== undefined || !settings.service[name]) return found
      throw new ConfigError(
        `service.${name}`,
        `service.${name} is true, but ${path} exports no function \`${name}\``,
      )
    }
    const hooks = {
      authenticate: hook<Authenticate>('authenticate'),
      canWatch: hook<CanWatch>('canWatch'),
    }
    const { storage } = settings.options
    const memberOptions = {
      ...settings.options,
      ...addressWaitOf(options),
      signal,
      ...(appVersion !== undefined && { appVersion }),
      ...(storage && { storage: { module: resolve(path), ...storage } }),
      ...(settings.mqtt && { connector: mqtt({ ...settings.mqtt, messageId }) }),
    }
    const serviceOptions = { ...memberOptions, ...settings.service, ...hooks }
    const server =
      service && (await openServiceHost(service, serviceOptions, options.membersOnHost))
    const member = server?.member ?? (await openPairMember({ ...memberOptions, app }))
    const running = new RunningMember(member, server, options)
    void running.#run(feed)
    return running
  }

  private constructor(member: MovableMember, server: Server | undefined, options: RunOptions) {
    this.member = member
    this.#server = server
    this.#options = options
    this.failed = new Promise((resolve) => {
      this.#fail = resolve
    })
  }

  /** The peer will start on `host`, with the same ports. Call it while the peer is absent. */
  movePeer(host: string, operator: string): void {
    const { operatorConfig } = this.#options.settings
    this.member.movePeer(host)
    // The operator server keeps this URL object, and reads it for each request.
    if (operatorConfig?.peer) operatorConfig.peer.host = operator
  }

  /** A primary hands over to its standby first. */
  async close(): Promise<void> {
    this.#shutdown.abort()
    await (this.#server ?? this.member).close()
    if (this.member.status().storage?.state === 'failing') noteFailingDisk()
    await this.#operator?.close()
    await this.#notifier?.close()
  }

  /** Must be called in the turn in which the member was opened, so that no event is missed. */
  async #run(feed: Feed | undefined): Promise<void> {
    const { isQuiet, settings, partition } = this.#options
    const { member } = this
    const events = new EventLog(member, settings.config.member)
    for (const limit of member.status().limits) {
      this.#log({ type: 'limit', message: limit, says: limit }, `limit: ${limit}`)
    }
    if (!isQuiet) events.follow((entry) => this.#log(entry, eventText(entry)))
    if (settings.notify) this.#notifier = notifyRoles(member, settings.notify)
    let lastFault: PairError | undefined
    member.on('fault', ({ error }) => {
      lastFault = error
      if (error.code === 'ERR_HOTPAIR_LAST_COPY' && settings.config.storage)
        this.hasLostInput = true
      if (thrownCodes.includes(error.code) && !isQuiet) this.#printStack(error)
      if (isQuiet && warningCodes.test(error.code)) printWarning(this.#named(error.message))
    })
    member.on('role', ({ role, cause }) => {
      if (role !== 'stopped' || this.#shutdown.signal.aborted) return
      if (lastFault !== undefined) this.#printStack(lastFault)
      printError(this.#named(`the member stopped unexpectedly: ${describeCause(cause, undefined)}`))
      this.#fail()
    })
    try {
      if (settings.operatorConfig) {
        const wait = { ...addressWaitOf(this.#options), signal: this.#shutdown.signal }
        await waitForOwnAddress(settings.operatorConfig, wait, systemClock)
        this.#operator = await serveWithEventLog(member, settings.operatorConfig, events)
        // `url` has the bound port, which matters if port 0 was configured.
        const url = `${connectableUrl(this.#operator.url)}/`
        this.#log({ type: 'status-page', url }, `status page: ${url}`)
      }
      this.#logAddresses()
      await feed?.(member, { signal: this.#shutdown.signal, server: this.#server, partition })
    } catch (error) {
      if (this.#shutdown.signal.aborted) return
      printError(this.#named(reasonOf(error)))
      await this.#untilStateIsSafe()
      this.#fail()
    }
  }

  #logAddresses(): void {
    const { address, httpAddress } = this.#server ?? {}
    const { tls, behindTlsProxy } = this.#options.settings.service
    const scheme = tls && !behindTlsProxy ? 'https' : 'http'
    const url = httpAddress && connectableUrl(`${scheme}://${httpAddress}`)
    if (address) this.#log({ type: 'service', address }, `service: ${address}`)
    if (url) this.#log({ type: 'service-http', url }, `service over HTTP: ${url}/`)
  }

  #named(text: string): string {
    const { partition } = this.#options
    return partition === undefined ? text : `partition ${partition}: ${text}`
  }

  #log(json: object, text: string): void {
    const { isQuiet, isJson, partition } = this.#options
    if (isQuiet) return
    if (isJson) printJson({ partition, ...json })
    else print(this.#named(text))
  }

  /**
   * A failed `feed` must not lose the state. Both members' feeds may fail together, as when their
   * broker stops, so a primary hands over first and only a member that follows a primary exits.
   */
  async #untilStateIsSafe(): Promise<void> {
    const { member } = this
    const isSafe = () =>
      ['standby', 'loading', 'stopped'].includes(member.role) || member.status().counts.whole === 0
    if (isSafe()) return
    const text = 'this member exits once its peer has taken over the state; SIGTERM ends it now'
    printWarning(this.#named(text))
    while (!isSafe() && !this.#shutdown.signal.aborted) {
      // A failed switchover is logged as an event, and the loop retries it.
      if (judge([member.status()]).failover === 'yes') await member.switchover().catch(() => {})
      // Exit without a pause, or a peer whose feed has failed too would hand the state back.
      if (!isSafe()) await sleep(handOverPollMs)
    }
  }

  /** Events carry only the message, but the author of the application needs the stack trace. */
  #printStack({ cause }: PairError): void {
    if (!(cause instanceof Error)) return
    // Every frame may throw at the same place. The callers further down the stack can differ.
    const origin = cause.stack?.split('\n', 2).join()
    if (origin === this.#lastOrigin) return
    this.#lastOrigin = origin
    console.error(printableBlock(String(cause.stack)))
  }
}

/** A partition's member does not wait by default, because its runner retries it. */
function addressWaitOf({ settings, partition }: RunOptions) {
  const { addressWaitMs = partition === undefined ? commandAddressWaitMs : 0 } = settings.options
  return { addressWaitMs, onAddressWait: printWarning }
}
