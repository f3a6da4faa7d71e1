/**
 * The process that runs the notify hook for one member. Its arguments are the `HookSettings` as
 * JSON and the lock's path.
 *
 * It runs one hook at a time and keeps only the newest pending change. When the hook exits or
 * reaches its deadline, the rest of its process group is killed.
 *
 * The runner exits after its last run, once it has received 'end' or the member's process is gone.
 * If the member died without stopping, the runner reports that as a role change itself, or passes
 * it on to the restarted member's runner (lock.ts).
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { reasonOf } from '../../api/errors.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import type { RoleChange } from './change.js'
import { HookLock, waitForLock } from './lock.js'

export interface HookSettings {
  readonly command: readonly string[]
  readonly deadlineMs: number
}

export type ToRunner = RoleChange | 'end'
/** `why` describes a failed run. */
export type FromRunner = 'ready' | { readonly why: string }

/** How much of the end of the hook's standard error is reported. */
const maxStderrLength = 500
/** How long to keep reading standard error after the hook exits. */
const stderrGraceMs = 200
/** How long after its hook the runner may get a SIGTERM that was sent to the whole service. */
const sigtermGraceMs = 1_000

class Runner {
  readonly #settings: HookSettings
  readonly #lockPath: string
  /** True during a run, and initially while waiting for the lock. */
  #isBusy = true
  #isClosing = false
  #pending: RoleChange | undefined
  #lastChange: RoleChange | undefined
  #lock: HookLock | undefined
  /** SIGTERM arrived during the current run. */
  #wasSignalled = false

  constructor(settings: HookSettings, lockPath: string) {
    this.#settings = settings
    this.#lockPath = lockPath
    void waitForLock(lockPath).then((inherited) => {
      this.#pending ??= inherited
      this.#next()
    })
  }

  enqueue(change: RoleChange): void {
    this.#lastChange = change
    this.#pending = change
    if (!this.#isBusy) this.#next()
  }

  close(): void {
    this.#isClosing = true
    if (!this.#isBusy) this.#next()
  }

  onMemberExit(): void {
    const last = this.#lastChange
    if (!this.#isClosing && last !== undefined && last.role !== 'stopped') {
      this.enqueue({ ...last, role: 'stopped', from: last.role, cause: 'died' })
    }
    if (this.#isBusy) this.#lock = new HookLock(this.#lockPath)
  }

  /**
   * A service manager may send SIGTERM to every process of the service. The runner stays until its
   * member is gone, and repeats a run that the signal interrupted.
   */
  onSigterm(): void {
    this.#wasSignalled = this.#isBusy
  }

  #next(): void {
    const change = this.#pending
    this.#pending = undefined
    if (this.#lock?.hasWaiters) return this.#lock.release(change)
    this.#isBusy = change !== undefined
    if (change !== undefined) this.#run(change)
    else if (this.#isClosing && process.connected) process.disconnect?.()
    else this.#lock?.release()
  }

  #run(change: RoleChange): void {
    let child: ChildProcess
    try {
      child = spawnHook(this.#settings.command, change)
    } catch (error) {
      return this.#finish(change, `could not be started: ${reasonOf(error)}`)
    }
    const { deadlineMs } = this.#settings
    let stderr = ''
    let failure: string | undefined
    let isFinished = false
    const deadline = systemClock.setTimer(millis(deadlineMs), () => {
      failure = `was killed at its deadline of ${deadlineMs} ms`
      killGroup(child)
    })
    const finish = () => {
      if (isFinished) return
      isFinished = true
      child.stderr?.destroy()
      if (this.#wasSignalled && wasTerminated(child)) this.#pending ??= change
      this.#wasSignalled = false
      this.#finish(change, failure && `${failure}${stderr.trim() && `: ${stderr.trim()}`}`)
    }
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      stderr = (stderr + text).slice(-maxStderrLength)
    })
    child.on('error', (error) => {
      deadline.clear()
      failure = `could not be started: ${reasonOf(error)}`
      finish()
    })
    child.on('exit', (code, signal) => {
      deadline.clear()
      killGroup(child)
      if (code !== 0) failure ??= `exited with ${signal ?? `code ${code}`}`
      if (wasTerminated(child) && !this.#wasSignalled) {
        systemClock.setTimer(millis(sigtermGraceMs), finish)
        return
      }
      // A descendant that left the process group may hold standard error open forever.
      const grace = systemClock.setTimer(millis(stderrGraceMs), finish)
      child.on('close', () => {
        grace.clear()
        finish()
      })
    })
  }

  #finish({ role }: RoleChange, failure: string | undefined): void {
    const [program] = this.#settings.command
    if (failure !== undefined) send({ why: `${program} for the role ${role} ${failure}` })
    this.#next()
  }
}

function spawnHook([program = '', ...args]: readonly string[], change: RoleChange): ChildProcess {
  const { pair, member, role, from, cause, epoch } = change
  return spawn(program, [...args, pair, member, role, cause, `${epoch}`], {
    // In its own process group, so that its descendants can be killed with it.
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

/** A shell exits with 143 if SIGTERM has ended its last command. */
function wasTerminated({ signalCode, exitCode }: ChildProcess): boolean {
  return signalCode === 'SIGTERM' || exitCode === 143
}

function killGroup({ pid }: ChildProcess): void {
  if (pid === undefined) return
  try {
    process.kill(-pid, 'SIGKILL')
  } catch {
    // The group is already empty.
  }
}

function send(message: FromRunner): void {
  // Without a callback, EPIPE from a member that has just died would end this process too.
  if (process.connected) process.send?.(message, () => {})
}

const [, , settingsJson = '', lockPath = ''] = process.argv
const runner = new Runner(JSON.parse(settingsJson), lockPath)
process.on('message', (message: ToRunner) => {
  if (message === 'end') runner.close()
  else runner.enqueue(message)
})
process.on('disconnect', () => runner.onMemberExit())
process.on('SIGTERM', () => runner.onSigterm())
send('ready')
