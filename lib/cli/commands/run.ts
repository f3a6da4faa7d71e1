/**
 * `hotpair run`: opens a member with the application of a module, and closes it in order, so that
 * the other one rules before this process ends.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { ConfigError, type PairError, reasonOf } from '../../api/errors.js'
import type { Member } from '../../api/member.js'
import { appModule } from '../../config/app-module.js'
import { openMember } from '../../member/member.js'
import { EventLog } from '../../operator/event-log.js'
import { type Operator, serveWith } from '../../operator/http/server.js'
import { type Notifier, notifyRoles } from '../../operator/notify/index.js'
import { describeCause, eventText } from '../../operator/text/events.js'
import { printableBlock } from '../../util/printable.js'
import { callOrRefuse, flagsIn, helpFlag, refuse } from '../args.js'
import { type MemberSettings, memberSettings } from '../member-config.js'
import { print, printError, printWarning } from '../output.js'

const usage = `usage: hotpair run MODULE --config FILE [--quiet] [--json]

  MODULE         exports \`app\`, as openMember takes it, \`appVersion\`, if it has one, and
                 \`feed(member, { signal })\`, which is called once and brings the member its inputs
                 (member.receive)
  --config FILE  the options of openMember as JSON, in which comments may stand; "secretFile" in
                 place of "secret", "operator": { "listen", "tokenFile", "peer" }, and "notify":
                 { "command", "deadlineMs" }, a program that is run at each change of role.
                 'hotpair init' writes one for each member
  --quiet        says nothing on standard output, where else each event is a line, what operators
                 do too, behind what this member cannot promise as it is configured
  --json         these lines are JSON

SIGTERM and SIGINT end it in order: a primary gives the rule to the other member first.

example:
  hotpair run counter.mjs --config a.jsonc

exit codes: 0 it was ended, 1 the member cannot be opened, or has stopped by itself, or feed
threw, 2 the call, the file or the module is wrong`

const handOverPollMs = 250

/** Printed even with `--quiet`. */
const stateLossCodes: readonly string[] = ['ERR_HOTPAIR_LAST_COPY', 'ERR_HOTPAIR_STATE_LOST']

/** Called once, when the member is open; `signal` aborts when it is about to be closed. */
type Feed = (
  member: Member<unknown>,
  context: { readonly signal: AbortSignal },
) => Promise<void> | void

interface Call {
  readonly path: string
  readonly settings: MemberSettings
  readonly isQuiet: boolean
  readonly isJson: boolean
}

/** Runs until the process is ended. */
export async function runCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  try {
    const { app, appVersion, exports } = await appModule(call.path)
    const feed = feedIn(exports['feed'], call.path)
    const version = appVersion === undefined ? {} : { appVersion }
    const member = await openMember({ ...call.settings.options, ...version, app })
    await new Program(member, call).run(feed)
  } catch (error) {
    if (error instanceof ConfigError) refuse(error.message, usage)
    printError(reasonOf(error))
    process.exit(1)
  }
}

class Program {
  readonly #member: Member<unknown>
  readonly #call: Call
  readonly #ending = new AbortController()
  #operator: Operator | undefined
  #notifier: Notifier | undefined
  #shown: string | undefined

  constructor(member: Member<unknown>, call: Call) {
    this.#member = member
    this.#call = call
  }

  /** Begun in the turn in which the member was opened, so that no event is missed. */
  async run(feed: Feed | undefined): Promise<void> {
    const { isQuiet, isJson, settings } = this.#call
    // Nobody has to listen to what it says.
    for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
    const events = new EventLog(this.#member, settings.config.member)
    if (!isQuiet) {
      for (const limit of this.#member.status().limits) {
        print(isJson ? JSON.stringify({ type: 'limit', says: limit }) : `limit: ${limit}`)
      }
      events.follow((entry) => print(isJson ? JSON.stringify(entry) : eventText(entry)))
    }
    if (settings.notify) this.#notifier = notifyRoles(this.#member, settings.notify)
    // A second signal ends the process at once, as if nobody listened.
    for (const signal of ['SIGTERM', 'SIGINT'] as const) {
      process.once(signal, () => void this.#end(0))
    }
    let last: PairError | undefined
    this.#member.on('fault', ({ error }) => {
      last = error
      if (error.code === 'ERR_HOTPAIR_PROCESS_THREW' && !isQuiet) this.#showPlace(error)
      if (isQuiet && stateLossCodes.includes(error.code)) printWarning(error.message)
    })
    this.#member.on('role', ({ role, cause }) => {
      if (role !== 'stopped' || this.#ending.signal.aborted) return
      if (last !== undefined) this.#showPlace(last)
      printError(`the member has stopped by itself: ${describeCause(cause, undefined)}`)
      void this.#end(1)
    })
    try {
      const { operatorConfig } = settings
      if (operatorConfig) this.#operator = await serveWith(this.#member, operatorConfig, events)
      await feed?.(this.#member, { signal: this.#ending.signal })
    } catch (error) {
      if (this.#ending.signal.aborted) return
      printError(reasonOf(error))
      await this.#untilStateIsSafe()
      await this.#end(1)
    }
  }

  /**
   * A failed `feed` must not cost the state. Both members' feeds may fail together, as when their
   * broker stops, so a primary hands over first and only a member that follows a primary exits.
   */
  async #untilStateIsSafe(): Promise<void> {
    const member = this.#member
    const isSafe = () =>
      ['standby', 'loading', 'stopped'].includes(member.role) || member.status().counts.whole === 0
    if (isSafe()) return
    printWarning('this member exits once its peer has taken over the state; SIGTERM ends it now')
    while (!isSafe() && !this.#ending.signal.aborted) {
      // A switchover that fails is an event of its own, and is tried again.
      if (member.status().readiness.isReady) await member.switchover().catch(() => {})
      await sleep(handOverPollMs)
    }
  }

  /** Events have the message alone: of a fault in the application its author needs the line. */
  #showPlace({ cause }: PairError): void {
    if (!(cause instanceof Error)) return
    // Each frame may throw, and does so at the same place, whoever has called the application.
    const place = cause.stack?.split('\n', 2).join()
    if (place === this.#shown) return
    this.#shown = place
    console.error(printableBlock(String(cause.stack)))
  }

  async #end(code: number): Promise<void> {
    if (this.#ending.signal.aborted) return
    this.#ending.abort()
    await this.#member.close()
    await this.#operator?.close()
    await this.#notifier?.close()
    process.exit(code)
  }
}

function feedIn(given: unknown, path: string): Feed | undefined {
  if (given === undefined) return undefined
  // Nobody can look into a function: what it takes stands in the help.
  if (typeof given === 'function') return given as Feed
  throw new ConfigError('module', `${path} exports \`feed\`, which must be a function`)
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = {
    config: { type: 'string' },
    quiet: { type: 'boolean', default: false },
    json: { type: 'boolean', default: false },
    ...helpFlag,
  } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const [path, ...others] = positionals
  if (path === undefined || others.length > 0) {
    throw new ConfigError('module', `give one module, not ${positionals.length}`)
  }
  if (values.config === undefined) {
    throw new ConfigError('--config', 'nothing says which member this is: give --config FILE')
  }
  const settings = memberSettings(values.config)
  if (settings.config.hasRawSecret) {
    printWarning(
      'secretFile has a byte order mark, UTF-16 or extra white space, so its raw form is accepted as a second secret; save it as plain UTF-8 once no member or witness runs 0.1.0',
    )
  }
  return { path, settings, isQuiet: values.quiet, isJson: values.json }
}
