/**
 * Controls the two member processes from the demo's main process: forks, opens, kills and closes
 * them, and tracks the state that they report.
 *
 * A new process is first "parked": its modules are loaded, but its member is not open. Opening it
 * then takes milliseconds, so both members can start at the same moment and a killed one can be
 * replaced at once. Children are killed by PID, also if the main process is interrupted.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId, Mode, Role } from 'hotpair'
import { Hangs } from './hangs.js'
import type { AppVersion, Command, MemberSettings, Report } from './messages.js'

/** The last reported state of one member. `role` is `gone` while it has no open process. */
export interface MemberProcess {
  readonly member: MemberId
  readonly settings: MemberSettings
  child: ChildProcess | undefined
  /** A parked process, ready to be opened. */
  spare: ChildProcess | undefined
  role: Role | 'gone'
  mode: Mode | undefined
  epoch: number
  /** The PID of its unit, while a separate unit process sends its heartbeats. */
  unitPid: number | undefined
  /** The application version for its next process. */
  appVersion: AppVersion
  /** How the demo is ending the open process. Any other exit is unexpected. */
  ending: 'kill' | 'close' | undefined
  /** Its reply to the latest readiness query. */
  readiness: { readonly call: number; readonly isReady: boolean } | undefined
}

/** A report from a member, or the exit of its process. */
export type MemberEvent =
  | Report
  | {
      readonly type: 'exit'
      readonly at: number
      /** Exit code or signal. */
      readonly how: string
      /** The demo killed it, or closed it and it exited with code 0. */
      readonly isExpected: boolean
    }

/** How long to wait for a member to start, change role or exit before the run fails. */
const defaultTimeoutMs = 20_000
/** A readiness reply that took longer than this, the default detection window, is out of date. */
const maxReplyMs = 500
/** The pause between readiness queries. A member that stalled will have noticed by then. */
const queryIntervalMs = 50

const children = new Set<ChildProcess>()
// Leave no member running, however the main process exits (short of SIGKILL).
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL')
})

export interface MembersOptions {
  readonly settings: { readonly a: MemberSettings; readonly b: MemberSettings }
  readonly onEvent: (member: MemberId, event: MemberEvent) => void
  /** The module that each member's process runs. Default: `member.js`. */
  readonly program?: URL | undefined
  /** A command prefix for each member's process, for example to enter a network namespace. */
  readonly launch?: { readonly a: readonly string[]; readonly b: readonly string[] } | undefined
  /** Additional environment variables for the member processes. */
  readonly env?: NodeJS.ProcessEnv | undefined
  /** The timeout of each wait. Default: 20,000. */
  readonly timeoutMs?: number | undefined
}

export class Members {
  readonly a: MemberProcess
  readonly b: MemberProcess
  readonly hangs = new Hangs(() => this.#check())
  readonly #listeners = new Set<() => void>()
  readonly #onEvent: (member: MemberId, event: MemberEvent) => void
  readonly #program: URL
  readonly #launch: MembersOptions['launch']
  readonly #env: NodeJS.ProcessEnv
  readonly #timeoutMs: number
  #calls = 0

  constructor(options: MembersOptions) {
    this.a = initialState('a', options.settings.a)
    this.b = initialState('b', options.settings.b)
    this.#onEvent = options.onEvent
    this.#program = options.program ?? new URL('member.js', import.meta.url)
    this.#launch = options.launch
    this.#env = { ...process.env, ...options.env }
    this.#timeoutMs = options.timeoutMs ?? defaultTimeoutMs
  }

  /** The primary, if exactly one member reports that role. */
  get primary(): MemberProcess | undefined {
    const primaries = [this.a, this.b].filter(({ role }) => role === 'primary')
    return primaries.length === 1 ? primaries[0] : undefined
  }

  /** Whether the standby is in sync, according to the latest reports. */
  get isPaired(): boolean {
    const primary = this.primary
    if (primary?.mode !== 'paired') return false
    return this.peerOf(primary).role === 'standby'
  }

  peerOf(side: MemberProcess): MemberProcess {
    return side === this.a ? this.b : this.a
  }

  /** The roles of both members, for error messages. */
  describe(): string {
    const roleOf = ({ member, role, mode }: MemberProcess) => `${member} is ${mode ?? ''} ${role}`
    return `${roleOf(this.a)}, ${roleOf(this.b)}`.replaceAll('  ', ' ')
  }

  /** Waits until `condition` holds. Rejects on abort, or on timeout with `expected` as the text. */
  until(condition: () => boolean, expected: string, signal: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (error?: unknown) => {
        clearTimeout(timer)
        this.#listeners.delete(check)
        signal.removeEventListener('abort', abort)
        if (error === undefined) resolve()
        else reject(error)
      }
      const check = () => condition() && settle()
      const abort = () => settle(signal.reason)
      const expire = () => settle(new Error(this.#timeoutMessage(expected)))
      const timer = setTimeout(expire, this.#timeoutMs)
      signal.addEventListener('abort', abort)
      this.#listeners.add(check)
      if (signal.aborted) abort()
      else check()
    })
  }

  /**
   * Waits until both members confirm, twice in a row, that the standby can take over now. Every
   * fault waits for this: under load the latest reports may be out of date, and killing a primary
   * without a standby would lose the only copy of the state.
   */
  async untilInSync(signal: AbortSignal): Promise<void> {
    const startedAt = performance.now()
    let confirmations = 0
    while (performance.now() - startedAt < this.#timeoutMs) {
      await this.until(() => this.isPaired, 'the pair is in sync', signal)
      const sentAt = performance.now()
      const isReady = await this.#queryReadiness(signal)
      confirmations = isReady && performance.now() - sentAt < maxReplyMs ? confirmations + 1 : 0
      if (confirmations === 2) return
      await sleep(queryIntervalMs, undefined, { signal })
    }
    throw new Error(this.#timeoutMessage('the standby is ready to take over'))
  }

  /** Starts a parked process for this member, unless it has one. */
  async park(side: MemberProcess, signal: AbortSignal): Promise<void> {
    if (side.spare !== undefined) return
    const command = [...(this.#launch?.[side.member] ?? []), process.execPath]
    const [execPath = '', ...execArgv] = command
    const stdio = ['ignore', 'inherit', 'inherit', 'ipc', 'pipe'] as const
    const child = fork(this.#program, { execPath, execArgv, env: this.#env, stdio: [...stdio] })
    children.add(child)
    let isParked = false
    child.on('message', (report: Report) => {
      if (report.type === 'parked') isParked = true
      else if (child === side.child) this.#onReport(side, report)
      this.#check()
    })
    this.hangs.listen(side.member, child)
    child.on('error', () => {})
    child.on('exit', (code, exitSignal) => {
      children.delete(child)
      if (child === side.spare) side.spare = undefined
      if (child === side.child) this.#onExit(side, code, exitSignal)
      this.#check()
    })
    side.spare = child
    const expected = `the process of member ${side.member} has started`
    await this.until(() => isParked || side.spare !== child, expected, signal)
    if (!isParked) throw new Error(`the process of member ${side.member} exited during startup`)
  }

  /** Opens the member in its parked process. */
  open(side: MemberProcess): void {
    side.child = side.spare
    side.spare = undefined
    side.role = 'starting'
    side.mode = undefined
    side.ending = undefined
    const { settings, appVersion } = side
    this.send(side, { type: 'open', settings: { ...settings, appVersion } })
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(side: MemberProcess, signal: AbortSignal): Promise<void> {
    side.ending = 'kill'
    side.child?.kill('SIGKILL')
    await this.until(() => side.child === undefined, `member ${side.member} has exited`, signal)
  }

  /** Sends SIGKILL to the member's unit, which is not a child of this process. */
  killUnit(side: MemberProcess): void {
    if (side.unitPid === undefined) throw new Error(`member ${side.member} has no unit to kill`)
    process.kill(side.unitPid, 'SIGKILL')
    side.unitPid = undefined
  }

  /** Closes the member and waits for its process to exit. */
  async close(side: MemberProcess, signal: AbortSignal): Promise<void> {
    if (side.child === undefined) return
    side.ending = 'close'
    this.send(side, { type: 'close' })
    await this.until(() => side.child === undefined, `member ${side.member} has closed`, signal)
  }

  /** Sends a command. Send errors are ignored, because the exit of a process is reported anyway. */
  send({ child }: MemberProcess, command: Command): void {
    if (child?.connected) child.send(command, () => {})
  }

  /** Terminates every process of this run immediately. */
  end(): void {
    for (const side of [this.a, this.b]) {
      side.ending = 'kill'
      side.child?.kill('SIGKILL')
      side.spare?.kill('SIGKILL')
      if (side.unitPid !== undefined) terminateUnit(side.unitPid)
    }
  }

  /** Asks both members whether the standby can take over. False if the pair loses sync first. */
  async #queryReadiness(signal: AbortSignal): Promise<boolean> {
    const call = ++this.#calls
    const sides = [this.a, this.b]
    for (const side of sides) this.send(side, { type: 'muster', call })
    const haveReplied = () => sides.every(({ readiness }) => readiness?.call === call)
    await this.until(() => haveReplied() || !this.isPaired, 'both members reply', signal)
    return this.isPaired && haveReplied() && sides.every(({ readiness }) => readiness?.isReady)
  }

  #onReport(side: MemberProcess, report: Report): void {
    if (report.type === 'ready') side.readiness = report
    if (report.type === 'role') {
      side.role = report.role
      side.epoch = report.epoch
      if (report.role !== 'primary') side.mode = undefined
    }
    if (report.type === 'mode') {
      side.mode = report.mode
      side.epoch = report.epoch
    }
    if (report.type === 'unit') side.unitPid = report.place === 'process' ? report.pid : undefined
    this.#onEvent(side.member, report)
  }

  #onExit(side: MemberProcess, code: number | null, signal: string | null): void {
    const how = signal ?? `exit code ${code}`
    const isExpected = side.ending === 'close' ? code === 0 : side.ending === 'kill'
    side.child = undefined
    side.role = 'gone'
    side.mode = undefined
    this.#onEvent(side.member, { type: 'exit', at: Date.now(), how, isExpected })
  }

  #timeoutMessage(expected: string): string {
    return `timed out after ${this.#timeoutMs / 1000} s (expected: ${expected}); ${this.describe()}`
  }

  #check(): void {
    for (const check of this.#listeners) check()
  }
}

/** Sends SIGTERM to a unit, which may already have exited. */
function terminateUnit(pid: number): void {
  try {
    process.kill(pid, 'SIGTERM')
  } catch {}
}

function initialState(member: MemberId, settings: MemberSettings): MemberProcess {
  return {
    member,
    settings,
    child: undefined,
    spare: undefined,
    role: 'gone',
    mode: undefined,
    epoch: 0,
    unitPid: undefined,
    appVersion: '1',
    ending: undefined,
    readiness: undefined,
  }
}
