/**
 * A run from outside: starts its process in surroundings of its own, asks it, and ends it.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { Duplex } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { PairError } from '../api/errors.js'
import type { Millis } from '../util/branded.js'
import {
  type Account,
  type Answer,
  lookoutFd,
  type Opening,
  type Question,
  type Stand,
} from './messages.js'
import type { Load } from './player.js'
import { ProgressTimeout } from './timeout.js'

/** In what the process of a run differs from that of another. */
export interface Surroundings {
  /** Of chance, and of the engine's tables: the same seed makes the same run again. */
  readonly seed: number
  readonly shiftMs: number
  /** Alike on both members, so alike in both runs. */
  readonly timeZone: string
  /** How long it may take for one frame, or for anything else. */
  readonly patience: Millis
}

const program = fileURLToPath(new URL('./run.js', import.meta.url))

export class Runner {
  /** The version whose `migrate` takes the states of the journal; undefined: they fit. */
  migratesTo: string | undefined
  readonly #child: ChildProcess
  readonly #patience: ProgressTimeout
  readonly #patienceMs: number
  #answered: (answer: Answer) => void = () => {}

  private constructor({ seed, timeZone, patience }: Surroundings) {
    const flags = [`--random-seed=${seed}`, `--hash-seed=${seed}`]
    this.#child = fork(program, {
      execArgv: [...process.execArgv, ...flags],
      // By the second one `openMember` knows that it must not.
      env: { ...process.env, TZ: timeZone, HOTPAIR_REPLAY: '1' },
      serialization: 'advanced',
      // What the application prints must not stand among what this command says.
      stdio: ['ignore', process.stderr, process.stderr, 'ipc', 'pipe'],
    })
    const lookout = this.#child.stdio[lookoutFd]
    if (!(lookout instanceof Duplex)) throw new Error('a run has no descriptor for its lookout')
    this.#patience = new ProgressTimeout(lookout, patience)
    this.#patienceMs = patience
    this.#child.on('message', (answer: Answer) => this.#answered(answer))
    this.#child.on('exit', (code, signal) => {
      const reason = `the process of a run has ended by itself (${signal ?? `exit code ${code}`})`
      this.#answered({ type: 'failed', reason })
    })
    this.#child.on('error', ({ message }) => this.#answered({ type: 'failed', reason: message }))
  }

  /** Rejects where journal and application do not go together. */
  static async open(
    opening: Pick<Opening, 'app' | 'journal' | 'load'>,
    surroundings: Surroundings,
  ): Promise<Runner> {
    const runner = new Runner(surroundings)
    const question = { ask: 'open', ...opening, shiftMs: surroundings.shiftMs } as const
    const answer = await runner.#ask(question)
    if (answer.type !== 'ready') throw unexpected(answer)
    runner.migratesTo = answer.migratesTo
    return runner
  }

  async advance(to: number): Promise<Stand> {
    const answer = await this.#ask({ ask: 'advance', to })
    if (answer.type === 'stand') return answer.stand
    throw unexpected(answer)
  }

  /** A state for another run to go on from, or why there is none. */
  async load(): Promise<Load | string> {
    const answer = await this.#ask({ ask: 'load' })
    if (answer.type === 'load') return answer.load ?? answer.reason
    throw unexpected(answer)
  }

  async account(): Promise<Account> {
    const answer = await this.#ask({ ask: 'account' })
    if (answer.type === 'account') return answer.account
    throw unexpected(answer)
  }

  end(): void {
    this.#answered = () => {}
    this.#patience.end()
    this.#child.kill('SIGKILL')
  }

  async #ask(question: Question): Promise<Answer> {
    const answer = await new Promise<Answer>((resolve) => {
      this.#answered = resolve
      this.#child.send(question)
      this.#patience.begin((frameNo) => resolve({ type: 'failed', reason: this.#stuckIn(frameNo) }))
    })
    this.#patience.end()
    if (answer.type !== 'failed') return answer
    this.end()
    throw new PairError('ERR_HOTPAIR_JOURNAL', answer.reason)
  }

  #stuckIn(frameNo: number): string {
    const who = frameNo === 0 ? 'the application' : `process() of frame ${frameNo}`
    return `${who} has not come back within ${this.#patienceMs / 1_000} s: mend it, or say how long it may take with --patience`
  }
}

function unexpected(answer: Answer): Error {
  return new Error(`a run has answered '${answer.type}' to another question`)
}
