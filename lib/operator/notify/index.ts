/**
 * Runs a program of the operator's at each change of a member's role.
 *
 * It stands here and is no option of `openMember`, because nothing of the pair depends on it: the
 * member tells its events, and this listens as anybody may.
 *
 * Whoever starts a process stands still while the kernel copies the map of its memory: a tenth of a
 * second at a gigabyte, and that in the moment of a takeover. So a small process is started
 * beforehand (`notify-runner.ts`), and at a change the member only writes it a line. It outlives
 * the member's process, and so can tell of that one's death too.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { accessSync, constants } from 'node:fs'
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PairError, reasonOf } from '../../api/errors.js'
import type { RoleEvent } from '../../api/events.js'
import type { Member } from '../../api/member.js'
import { refuseUnknown, text, within, wrong } from '../../config/check.js'
import { environmentForOthers } from '../../config/environment.js'
import type { Change } from './change.js'
import { turnPath } from './lock.js'
import type { FromRunner, Orders, ToRunner } from './runner.js'

export interface NotifyOptions {
  /**
   * The program, by its absolute path, and its first arguments. Behind them it gets pair, member,
   * role, cause and epoch. There is no shell.
   */
  readonly command: readonly [string, ...string[]]
  /**
   * Milliseconds after which the program is ended, with all that it has started. Default 10,000,
   * 1 to 3,600,000.
   */
  readonly deadlineMs?: number
}

/** What `notifyRoles` returns. */
export interface Notifier {
  /**
   * Tells no further change; resolves when the program has been run for the last one. Happens by
   * itself when the member has stopped. Idempotent.
   */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

type Watched = Pick<Member<unknown>, 'status' | 'on' | 'off' | 'report'>

const known: ReadonlySet<string> = new Set(['command', 'deadlineMs'])
const usualDeadlineMs = 10_000
const longestDeadlineMs = 3_600_000
/** Words of a command: a program and a few options. */
const mostWords = 100

/**
 * Runs `command` at each change of role of `member`, one at a time and in order; of changes that
 * come meanwhile only the newest waits. What goes wrong is told by the member as an event `fault`
 * with `ERR_HOTPAIR_NOTIFY`, and nothing waits for any of it.
 *
 * Call it right behind `openMember`: then no change has come yet.
 *
 * @throws ConfigError also when there is no such program.
 */
export function notifyRoles<State>(member: Member<State>, options: NotifyOptions): Notifier {
  return new RoleNotifier(member, ordersOf(options))
}

/** What is to be run, checked. Throws ConfigError. */
export function ordersOf(options: NotifyOptions): Orders {
  if (typeof options !== 'object' || options === null) {
    throw wrong('options', 'must be an object', options)
  }
  refuseUnknown(options, known, '')
  const { command, deadlineMs = usualDeadlineMs } = options
  if (!Array.isArray(command) || command.length < 1 || command.length > mostWords) {
    throw wrong('command', `must be a list of 1 to ${mostWords} words`, command)
  }
  const words = command.map((word, index) => text(`command[${index}]`, word, 0, 10_000))
  const [program = ''] = words
  if (!isAbsolute(program)) throw wrong('command[0]', 'must be an absolute path', program)
  try {
    accessSync(program, constants.X_OK)
  } catch {
    throw wrong('command[0]', 'must be a program that this user may run', program)
  }
  return {
    command: words,
    deadlineMs: within('deadlineMs', deadlineMs, 1, longestDeadlineMs, false),
  }
}

class RoleNotifier implements Notifier {
  readonly #member: Watched
  readonly #orders: Orders
  readonly #ended: Promise<void>
  #setEnded: () => void = () => {}
  #runner: ChildProcess | undefined
  #last: Change | undefined
  #isEnding = false

  constructor(member: Watched, orders: Orders) {
    this.#member = member
    this.#orders = orders
    this.#ended = new Promise((resolve) => {
      this.#setEnded = resolve
    })
    this.#start()
    member.on('role', this.#changed)
  }

  close(): Promise<void> {
    this.#end()
    // Who waits for it must not end before.
    this.#runner?.ref()
    this.#runner?.channel?.ref()
    return this.#ended
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  readonly #changed = ({ role, from, cause, epoch }: RoleEvent): void => {
    const { pair, member } = this.#member.status()
    this.#last = { pair, member, role, from, cause, epoch }
    if (this.#runner === undefined) this.#start()
    else this.#say(this.#last)
    if (role === 'stopped') this.#end()
  }

  #end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    this.#member.off('role', this.#changed)
    if (this.#runner === undefined) this.#setEnded()
    else this.#say('end')
  }

  #start(): void {
    try {
      const { pair, member } = this.#member.status()
      this.#follow(startRunner(this.#orders, turnPath(pair, member, this.#orders.command)))
    } catch (error) {
      this.#fault(`cannot be started: ${reasonOf(error)}`)
    }
  }

  #follow(runner: ChildProcess): void {
    this.#runner = runner
    let hasBegun = false
    const over = (why: string) => {
      // A process that cannot be started may say so twice.
      if (this.#runner !== runner) return
      this.#runner = undefined
      if (this.#isEnding) return this.#setEnded()
      // One that does not even begin is not tried again and again.
      this.#fault(`has ended (${why}); it is started again ${hasBegun ? 'now' : 'at the next one'}`)
      if (hasBegun) this.#start()
    }
    runner.on('message', (message: FromRunner) => {
      hasBegun = true
      if (message !== 'ready') this.#member.report(new PairError('ERR_HOTPAIR_NOTIFY', message.why))
    })
    runner.on('error', (error) => over(reasonOf(error)))
    runner.on('close', (code, signal) => over(signal ?? `code ${code}`))
    // What the one before it was told may be lost.
    if (this.#last !== undefined) this.#say(this.#last)
  }

  #say(message: ToRunner): void {
    // A runner that has exited or failed to start emits an event. After EMFILE it has no `send`.
    if (this.#runner?.connected) this.#runner.send(message, () => {})
  }

  #fault(what: string): void {
    const [program] = this.#orders.command
    const words = `the process that runs ${program} at changes of role ${what}`
    this.#member.report(new PairError('ERR_HOTPAIR_NOTIFY', words))
  }
}

/** Apart from this process: neither keeps the other one alive. */
function startRunner(orders: Orders, turn: string): ChildProcess {
  const program = fileURLToPath(new URL('./runner.js', import.meta.url))
  const runner = fork(program, [JSON.stringify(orders), turn], {
    detached: true,
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    cwd: '/',
    env: environmentForOthers(),
    execArgv: [],
  })
  runner.unref()
  runner.channel?.unref()
  return runner
}
