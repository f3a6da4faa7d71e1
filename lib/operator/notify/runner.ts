/**
 * The process beside a member that runs the operator's program at changes of role, started by
 * `notify.ts`.
 *
 * One run at a time; of changes that come meanwhile only the newest waits. A run is over when its
 * program has ended, and then, or at its deadline, all that is left of its process group is ended.
 *
 * It ends after its last run when it is told to, or when the member's process is gone. If that one
 * has not stopped in order before, that is a change of role too, and this the only one to tell it.
 * If the member is back before its turn comes, whoever runs the program for it by then tells that,
 * or what is newer.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { reasonOf } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import type { Change } from './change.js'
import { LastTurn, ownTurn } from './lock.js'

/** The first argument, as JSON; the second is the path by which it takes turns. */
export interface Orders {
  readonly command: readonly string[]
  readonly deadlineMs: number
}

export type ToRunner = Change | 'end'
export type FromRunner = 'ready' | { readonly why: string }

/** Characters of what a program has said on standard error that are told: some lines. */
const mostSaid = 500
/** What an ended program has said last is there by then, also on a busy machine. */
const lastWordsMs = 200

class Runner {
  readonly #orders: Orders
  readonly #turnPath: string
  /** Also while somebody runs it for the member's former process. */
  #isRunning = true
  #isEnding = false
  #waiting: Change | undefined
  #last: Change | undefined
  #lastTurn: LastTurn | undefined
  #isSwept = false

  constructor(orders: Orders, turnPath: string) {
    this.#orders = orders
    this.#turnPath = turnPath
    void ownTurn(turnPath).then((left) => {
      this.#waiting ??= left
      this.#next()
    })
  }

  tell(change: Change): void {
    this.#last = change
    this.#waiting = change
    if (!this.#isRunning) this.#next()
  }

  end(): void {
    this.#isEnding = true
    if (!this.#isRunning) this.#next()
  }

  /** The member's process is gone. */
  lost(): void {
    const last = this.#last
    if (!this.#isEnding && last !== undefined && last.role !== 'stopped') {
      this.tell({ ...last, role: 'stopped', from: last.role, cause: 'died' })
    }
    if (this.#isRunning) this.#lastTurn = new LastTurn(this.#turnPath)
  }

  /** Every process of the service is asked to end, the program that runs too. */
  swept(): void {
    this.#isSwept = this.#isRunning
  }

  #next(): void {
    const change = this.#waiting
    this.#waiting = undefined
    if (this.#lastTurn?.isWanted) return this.#lastTurn.end(change)
    this.#isRunning = change !== undefined
    if (change !== undefined) this.#run(change)
    else if (this.#isEnding && process.connected) process.disconnect()
    else this.#lastTurn?.end()
  }

  #run(change: Change): void {
    let child: ChildProcess
    try {
      child = start(this.#orders.command, change)
    } catch (error) {
      return this.#over(change, `could not be started: ${reasonOf(error)}`)
    }
    const { deadlineMs } = this.#orders
    let said = ''
    let why: string | undefined
    let isOver = false
    const deadline = systemClock.setTimer(millis(deadlineMs), () => {
      why = `was ended after ${deadlineMs} ms, its deadline`
      endGroup(child)
    })
    const over = () => {
      if (isOver) return
      isOver = true
      child.stderr?.destroy()
      if (this.#isSwept && child.signalCode === 'SIGTERM') this.#waiting ??= change
      this.#isSwept = false
      this.#over(change, why && `${why}${said.trim() && `: ${said.trim()}`}`)
    }
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      said = (said + text).slice(-mostSaid)
    })
    child.on('error', (error) => {
      deadline.clear()
      why = `could not be started: ${reasonOf(error)}`
      over()
    })
    child.on('exit', (code, signal) => {
      deadline.clear()
      endGroup(child)
      if (code !== 0) why ??= `ended with ${signal ?? `code ${code}`}`
      // Somebody who has left the group may hold its standard error open for ever.
      const enough = systemClock.setTimer(millis(lastWordsMs), over)
      child.on('close', () => {
        enough.clear()
        over()
      })
    })
  }

  #over({ role }: Change, why: string | undefined): void {
    const [program] = this.#orders.command
    if (why !== undefined) say({ why: `${program} for the role ${role} ${why}` })
    this.#next()
  }
}

function start([program = '', ...first]: readonly string[], change: Change): ChildProcess {
  const { pair, member, role, from, cause, epoch } = change
  return spawn(program, [...first, pair, member, role, cause, `${epoch}`], {
    // With a process group of its own, by which all of it can be ended.
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
    env: {
      ...process.env,
      HOTPAIR_PAIR: pair,
      HOTPAIR_MEMBER: member,
      HOTPAIR_ROLE: role,
      HOTPAIR_FROM: from,
      HOTPAIR_CAUSE: cause,
      HOTPAIR_EPOCH: `${epoch}`,
    },
  })
}

function endGroup({ pid }: ChildProcess): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // Nobody is left in it.
  }
}

function say(message: FromRunner): void {
  // Without a callback, EPIPE from a member that has just died would end this process too.
  if (process.connected) process.send?.(message, () => {})
}

const [, , orders = '', turn = ''] = process.argv
const runner = new Runner(JSON.parse(orders), turn)
process.on('message', (message: ToRunner) => {
  if (message === 'end') runner.end()
  else runner.tell(message)
})
process.on('disconnect', () => runner.lost())
// A service manager may ask every process of a service to end: this one ends after the member's,
// and a program that did not get to its end is run again.
process.on('SIGTERM', () => runner.swept())
say('ready')
