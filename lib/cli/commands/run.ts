/**
 * `hotpair run`: opens a member with the application from a module. On shutdown it closes the
 * member first, so that the standby takes over before this process exits.
 */

import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ConfigError, type PairError, reasonOf } from '../../api/errors.js'
import type { Member } from '../../api/member.js'
import { openMember } from '../../member/member.js'
import { EventLog } from '../../operator/event-log.js'
import { type Operator, serveWithEventLog } from '../../operator/http/server.js'
import { type Notifier, notifyRoles } from '../../operator/notify/index.js'
import { describeCause, eventText } from '../../operator/text/events.js'
import { loadAppModule } from '../../service/app-module.js'
import { openService, type ServiceServer } from '../../service/server.js'
import { printableBlock } from '../../util/printable.js'
import { commonFlags, exitWithUsage, parseFlags, parseOrExit } from '../args.js'
import { type MemberSettings, memberSettings } from '../member-config.js'
import {
  connectableUrl,
  ignoreOutputErrors,
  print,
  printError,
  printJson,
  printWarning,
} from '../output.js'

const usage = `usage: hotpair run MODULE --config FILE [--quiet] [--json]

Run a member with the service that MODULE exports, or with its export \`app\`. MODULE may also
export \`appVersion\`, and \`feed(member, { signal, server })\`, which is called once to connect
other inputs.

The command prints the limits of the configuration, the URL of the status page, and one line per
event. SIGTERM or SIGINT shuts it down cleanly; a primary hands over to its standby first.

options:
  --config FILE  The member's settings, as 'hotpair init' writes them: the options of openMember
                 as JSON with comments, plus "secretFile", "service", "operator" and "notify"
  --quiet        Print only fatal errors and warnings
  --json         Print each line as JSON

example:
  hotpair run counter.mjs --config a.jsonc

exit codes:
  0  stopped by SIGTERM or SIGINT
  1  the member could not start or stopped on its own, or feed threw
  2  invalid arguments, settings or module`

const handOverPollMs = 250

/** Faults whose cause is an error of the application. */
const thrownCodes: readonly string[] = [
  'ERR_HOTPAIR_PROCESS_THREW',
  'ERR_HOTPAIR_HANDLER',
  'ERR_HOTPAIR_PRIMARY_TASK',
]

/** Printed even with `--quiet`. */
const stateLossCodes = /^ERR_HOTPAIR_(LAST_COPY|STATE_LOST|STORAGE|SUSPECT)/

type Server = ServiceServer<unknown, object, object>

/** Called once the member is open. `signal` aborts just before the member is closed. */
type Feed = (
  member: Member<unknown>,
  context: { readonly signal: AbortSignal; readonly server: Server | undefined },
) => Promise<void> | void

interface RunOptions {
  readonly path: string
  readonly settings: MemberSettings
  readonly isQuiet: boolean
  readonly isJson: boolean
}

export async function runCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  try {
    const { app, service, appVersion, exports } = await loadAppModule(options.path)
    const feed = checkFeed(exports['feed'], options.path)
    const version = appVersion === undefined ? {} : { appVersion }
    const { storage } = options.settings.options
    const compaction = storage && { storage: { module: resolve(options.path), ...storage } }
    const memberOptions = { ...options.settings.options, ...version, ...compaction }
    const access = options.settings.service
    const server = service && (await openService(service, { ...memberOptions, ...access }))
    const member = server?.member ?? (await openMember({ ...memberOptions, app }))
    await new MemberProcess(member, server, options).run(feed)
  } catch (error) {
    if (error instanceof ConfigError) exitWithUsage(error.message, usage)
    printError(reasonOf(error))
    process.exit(1)
  }
}

class MemberProcess {
  readonly #member: Member<unknown>
  readonly #server: Server | undefined
  readonly #options: RunOptions
  readonly #shutdown = new AbortController()
  #operator: Operator | undefined
  #notifier: Notifier | undefined
  /** The message and top stack frame of the error that was printed last. */
  #lastOrigin: string | undefined

  constructor(member: Member<unknown>, server: Server | undefined, options: RunOptions) {
    this.#server = server
    this.#member = member
    this.#options = options
  }

  /** Must be called in the turn in which the member was opened, so that no event is missed. */
  async run(feed: Feed | undefined): Promise<void> {
    const { isQuiet, settings } = this.#options
    ignoreOutputErrors()
    const events = new EventLog(this.#member, settings.config.member)
    for (const limit of this.#member.status().limits) {
      this.#log({ type: 'limit', says: limit }, `limit: ${limit}`)
    }
    if (!isQuiet) events.follow((entry) => this.#log(entry, eventText(entry)))
    if (settings.notify) this.#notifier = notifyRoles(this.#member, settings.notify)
    // With `once`, a second signal gets the default action and ends the process immediately.
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.once(signal, () => void this.#exit(0))
    }
    let lastFault: PairError | undefined
    this.#member.on('fault', ({ error }) => {
      lastFault = error
      if (thrownCodes.includes(error.code) && !isQuiet) this.#printStack(error)
      if (isQuiet && stateLossCodes.test(error.code)) printWarning(error.message)
    })
    this.#member.on('role', ({ role, cause }) => {
      if (role !== 'stopped' || this.#shutdown.signal.aborted) return
      if (lastFault !== undefined) this.#printStack(lastFault)
      printError(`the member stopped unexpectedly: ${describeCause(cause, undefined)}`)
      void this.#exit(1)
    })
    try {
      if (settings.operatorConfig) {
        this.#operator = await serveWithEventLog(this.#member, settings.operatorConfig, events)
        // `url` has the bound port, which matters if port 0 was configured.
        const url = `${connectableUrl(this.#operator.url)}/`
        this.#log({ type: 'status-page', url }, `status page: ${url}`)
      }
      this.#logAddresses()
      await feed?.(this.#member, { signal: this.#shutdown.signal, server: this.#server })
    } catch (error) {
      if (this.#shutdown.signal.aborted) return
      printError(reasonOf(error))
      await this.#untilStateIsSafe()
      await this.#exit(1)
    }
  }

  #logAddresses(): void {
    const { address, httpAddress } = this.#server ?? {}
    const scheme = this.#options.settings.service.tls ? 'https' : 'http'
    const url = httpAddress && connectableUrl(`${scheme}://${httpAddress}`)
    if (address) this.#log({ type: 'service', address }, `service: ${address}`)
    if (url) this.#log({ type: 'service-http', url }, `service over HTTP: ${url}/`)
  }

  #log(json: object, text: string): void {
    if (this.#options.isQuiet) return
    if (this.#options.isJson) printJson(json)
    else print(text)
  }

  /**
   * A failed `feed` must not lose the state. Both members' feeds may fail together, as when their
   * broker stops, so a primary hands over first and only a member that follows a primary exits.
   */
  async #untilStateIsSafe(): Promise<void> {
    const member = this.#member
    const isSafe = () =>
      ['standby', 'loading', 'stopped'].includes(member.role) || member.status().counts.whole === 0
    if (isSafe()) return
    printWarning('this member exits once its peer has taken over the state; SIGTERM ends it now')
    while (!isSafe() && !this.#shutdown.signal.aborted) {
      // A failed switchover is logged as an event, and the loop retries it.
      if (member.status().readiness.isReady) await member.switchover().catch(() => {})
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

  async #exit(code: number): Promise<void> {
    if (this.#shutdown.signal.aborted) return
    this.#shutdown.abort()
    await (this.#server ?? this.#member).close()
    await this.#operator?.close()
    await this.#notifier?.close()
    process.exit(code)
  }
}

function checkFeed(given: unknown, path: string): Feed | undefined {
  if (given === undefined) return undefined
  // A function's signature cannot be checked at run time.
  if (typeof given === 'function') return given as Feed
  throw new ConfigError('module', `${path} exports \`feed\`, which must be a function`)
}

function parseOptions(args: readonly string[]): RunOptions | 'help' {
  const options = {
    config: { type: 'string' },
    quiet: { type: 'boolean', default: false },
    ...commonFlags,
  } as const
  const { values, positionals } = parseFlags({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const [path, ...others] = positionals
  if (path === undefined || others.length > 0) {
    throw new ConfigError('module', `expected one module, got ${positionals.length}`)
  }
  if (values.config === undefined) throw new ConfigError('--config', 'missing --config FILE')
  const settings = memberSettings(values.config)
  if (settings.config.hasRawSecret) {
    printWarning(
      'secretFile has a byte order mark, UTF-16 or extra white space, so its raw form is ' +
        'accepted as a second secret; save it as plain UTF-8 once no member or witness ' +
        'runs 0.1.0',
    )
  }
  return { path, settings, isQuiet: values.quiet, isJson: values.json }
}
