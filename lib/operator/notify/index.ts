/**
 * Runs an operator's program, the hook, at each role change. This is an ordinary event listener;
 * the pair does not depend on it.
 *
 * Spawning blocks a process while the kernel copies its page tables, for about 100 ms per gigabyte,
 * and would do so in the middle of a takeover. A small process, the runner, is therefore started in
 * advance and only receives a message. It outlives the member, so it can also report its death.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PairError, reasonOf } from '../../api/errors.js'
import type { RoleEvent } from '../../api/events.js'
import type { Member } from '../../api/member.js'
import { checkNumber, checkString, invalidValue, rejectUnknownKeys } from '../../config/check.js'
import { childEnvironment } from '../../config/environment.js'
import type { RoleChange } from './change.js'
import { lockPathOf } from './lock.js'
import type { FromRunner, HookSettings, ToRunner } from './runner.js'

export interface NotifyOptions {
  /**
   * The program's absolute path and its first arguments, at most 100 strings. Pair, member, role,
   * cause and epoch are appended. No shell is used.
   */
  readonly command: readonly [string, ...string[]]
  /**
   * Milliseconds after which the program's process group is killed. Default 10,000, 1 to 3,600,000.
   */
  readonly deadlineMs?: number
}

/** The handle that `notifyRoles` returns. */
export interface Notifier {
  /**
   * Stops reporting role changes, and resolves when the last run has finished. A notifier closes by
   * itself when its member stops. Idempotent.
   */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

type WatchedMember = Pick<Member<unknown>, 'status' | 'on' | 'off' | 'report'>

const optionNames: ReadonlySet<string> = new Set(['command', 'deadlineMs'])
const defaultDeadlineMs = 10_000
const maxDeadlineMs = 3_600_000
const maxCommandLength = 100

/**
 * Runs `command` at each role change of `member`, one run at a time and in order. Of the changes
 * that occur during a run, only the newest is kept. The member never waits for the program, and
 * emits failures as `fault` events with the code `ERR_HOTPAIR_NOTIFY`.
 *
 * Call it directly after `openMember`, before the first role change.
 *
 * @throws ConfigError for invalid options, or if the program is not executable.
 */
export function notifyRoles<State>(member: Member<State>, options: NotifyOptions): Notifier {
  return new RoleNotifier(member, hookSettingsOf(options))
}

/** Validates the options and fills in the defaults. Throws ConfigError. */
export function hookSettingsOf(options: NotifyOptions): HookSettings {
  if (typeof options !== 'object' || options === null) {
    throw invalidValue('options', 'must be an object', options)
  }
  rejectUnknownKeys(options, optionNames, '')
  const { command, deadlineMs = defaultDeadlineMs } = options
  if (!Array.isArray(command) || command.length < 1 || command.length > maxCommandLength) {
    throw invalidValue('command', `must be a list of 1 to ${maxCommandLength} strings`, command)
  }
  const argv = command.map((arg, index) => checkString(`command[${index}]`, arg, 0, 10_000))
  const [program = ''] = argv
  if (!isAbsolute(program)) throw invalidValue('command[0]', 'must be an absolute path', program)
  try {
    accessSync(program, constants.X_OK)
  } catch {
    throw invalidValue('command[0]', 'must be a program that this user may run', program)
  }
  return {
    command: argv,
    deadlineMs: checkNumber('deadlineMs', deadlineMs, 1, maxDeadlineMs, false),
  }
}

class RoleNotifier implements Notifier {
  readonly #member: WatchedMember
  readonly #settings: HookSettings
  readonly #closed: Promise<void>
  #resolveClosed: () => void = () => {}
  #runner: ChildProcess | undefined
  #lastChange: RoleChange | undefined
  #isClosing = false

  constructor(member: WatchedMember, settings: HookSettings) {
    this.#member = member
    this.#settings = settings
    this.#closed = new Promise((resolve) => {
      this.#resolveClosed = resolve
    })
    this.#startRunner()
    member.on('role', this.#onRole)
  }

  close(): Promise<void> {
    this.#beginClose()
    // Keep the event loop alive for a caller that awaits the result.
    this.#runner?.ref()
    this.#runner?.channel?.ref()
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  readonly #onRole = ({ role, from, cause, epoch }: RoleEvent): void => {
    const { pair, member } = this.#member.status()
    this.#lastChange = { pair, member, role, from, cause, epoch }
    if (this.#runner === undefined) this.#startRunner()
    else this.#send(this.#lastChange)
    if (role === 'stopped') this.#beginClose()
  }

  #beginClose(): void {
    if (this.#isClosing) return
    this.#isClosing = true
    this.#member.off('role', this.#onRole)
    if (this.#runner === undefined) this.#resolveClosed()
    else this.#send('end')
  }

  #startRunner(): void {
    try {
      const { pair, member } = this.#member.status()
      this.#supervise(forkRunner(this.#settings, lockPathOf(pair, member, this.#settings.command)))
    } catch (error) {
      this.#reportRunner(`cannot be started: ${reasonOf(error)}`)
    }
  }

  #supervise(runner: ChildProcess): void {
    this.#runner = runner
    let wasReady = false
    const onExit = (reason: string) => {
      // A failed spawn can emit both 'error' and 'close'.
      if (this.#runner !== runner) return
      this.#runner = undefined
      if (this.#isClosing) return this.#resolveClosed()
      // A runner that fails at startup is not restarted in a loop.
      const when = wasReady ? 'now' : 'at the next role change'
      this.#reportRunner(`exited (${reason}); restarting it ${when}`)
      if (wasReady) this.#startRunner()
    }
    runner.on('message', (message: FromRunner) => {
      wasReady = true
      if (message !== 'ready') this.#member.report(new PairError('ERR_HOTPAIR_NOTIFY', message.why))
    })
    runner.on('error', (error) => onExit(reasonOf(error)))
    runner.on('close', (code, signal) => onExit(signal ?? `code ${code}`))
    // The previous runner may have died before it handled this change.
    if (this.#lastChange !== undefined) this.#send(this.#lastChange)
  }

  #send(message: ToRunner): void {
    // A runner that has exited or failed to start emits an event. After EMFILE it has no `send`.
    if (this.#runner?.connected) this.#runner.send(message, () => {})
  }

  #reportRunner(failure: string): void {
    const [program] = this.#settings.command
    const message = `the process that runs the notify hook ${program} ${failure}`
    this.#member.report(new PairError('ERR_HOTPAIR_NOTIFY', message))
  }
}

/** The runner is detached, so it survives this process, and does not keep it alive. */
function forkRunner(settings: HookSettings, lockPath: string): ChildProcess {
  const program = fileURLToPath(new URL('./runner.js', import.meta.url))
  const runner = fork(program, [JSON.stringify(settings), lockPath], {
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    cwd: '/',
    env: childEnvironment(),
    execArgv: [],
  })
  runner.unref()
  runner.channel?.unref()
  return runner
}
