/**
 * Tracks which members are stuck on the poison record, and releases them.
 *
 * Each member reports this over a dedicated pipe (see `poison.ts`), because a blocked event loop
 * cannot handle IPC messages.
 */

import type { ChildProcess } from 'node:child_process'
import { Socket } from 'node:net'
import type { MemberId } from 'hotpair'
import { hangPipeFd } from './poison.js'

export class Hangs {
  readonly #hung = new Map<MemberId, Socket>()
  readonly #onChange: () => void
  #isReleased = false

  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  /** Of the members that are hung now, the one that hung first. */
  get victim(): MemberId | undefined {
    const [first] = this.#hung.keys()
    return first
  }

  /** From now on, a member that processes the poison record stays hung. */
  arm(): void {
    this.#isReleased = false
  }

  /** Releases the hung members, and any member that reaches the poison record later. */
  release(): void {
    this.#isReleased = true
    for (const pipe of this.#hung.values()) pipe.write('on')
    this.#hung.clear()
  }

  /** Watches a member process until it exits. */
  listen(member: MemberId, child: ChildProcess): void {
    const pipe = child.stdio[hangPipeFd]
    if (!(pipe instanceof Socket)) throw new Error(`member ${member} has no pipe to report hangs`)
    pipe.on('data', () => {
      this.#hung.set(member, pipe)
      if (this.#isReleased) this.release()
      this.#onChange()
    })
    pipe.on('error', () => {})
    child.on('exit', () => {
      if (this.#hung.get(member) === pipe) this.#hung.delete(member)
    })
  }
}
