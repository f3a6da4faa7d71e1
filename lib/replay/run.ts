/**
 * One run of an application over a journal: a process of its own, which does what it is asked.
 *
 * The trap is set before the application is loaded, so that it also sees functions that the
 * application has taken out of their objects. What the application prints is not ours. Its lookout
 * ends it when whoever has started it is gone.
 */

import { serialize } from 'node:v8'
import { Worker } from 'node:worker_threads'
import { PairError, reasonOf } from '../api/errors.js'
import { type AppModule, appModule } from '../config/app-module.js'
import { setTrap, shiftDate, type TrapUser } from '../runtime/determinism-guard.js'
import { JournalFile } from './journal-file.js'
import type { Account, Answer, Call, Opening, Question, Stand } from './messages.js'
import { Player } from './player.js'
import { Progress } from './progress.js'

const whereabouts = new Progress()
const lookout = new URL('./watchdog.js', import.meta.url)
new Worker(lookout, { workerData: whereabouts.memory }).unref()

class Run {
  /** The version whose `migrate` takes the states of the journal; undefined: they fit. */
  readonly migratesTo: string | undefined
  readonly #player: Player<unknown>
  /** Where the member had calls thrown back, they are part of what came of its frames. */
  readonly #mode: 'report' | 'throw'
  #trap: TrapUser | undefined
  #calls: Call[] = []

  constructor({ journal, load }: Opening, { app, appVersion }: AppModule) {
    const file = new JournalFile(journal)
    const { settings } = file.head()
    this.#mode = settings['trap'] === 'throw' ? 'throw' : 'report'
    const limit = (key: string) => {
      const value = Number(settings[key])
      if (Number.isSafeInteger(value)) return value
      const text = `${journal} cannot be used: it does not say the bound ${key} of its member`
      throw new PairError('ERR_HOTPAIR_JOURNAL', text)
    }
    const recorded = settings['appVersion'] ?? ''
    // A module that does not say its version is taken for the one that wrote the journal.
    const isOther = appVersion !== undefined && appVersion !== recorded
    const migrates = isOther && app.state === undefined && app.migrate !== undefined
    this.migratesTo = migrates ? appVersion : undefined
    this.#player = new Player({
      app,
      fromVersion: migrates ? recorded : undefined,
      limits: {
        outboxBytes: limit('outboxBytes'),
        sources: limit('sources'),
        channels: limit('channels'),
        timers: limit('timers'),
      },
      steps: file.steps(),
      markFrame: (frameNo) => {
        whereabouts.mark(frameNo)
        this.#trap?.markFrame(frameNo)
      },
    })
    if (load !== undefined) this.#player.begin(load)
  }

  advance(to: number): Stand {
    // A new one tells of each place again.
    const report = ({ message }: PairError, frameNo: number) => {
      this.#calls.push({ frameNo, message })
    }
    this.#calls = []
    this.#trap = setTrap({ mode: this.#mode, report })
    const made = this.#player.advance(to)
    this.#trap.close()
    const { at, isOver, departure } = this.#player
    return { at, isOver, made, state: this.#player.digest(), departure, calls: this.#calls }
  }

  load(): Answer {
    try {
      return { type: 'load', load: this.#player.load(), reason: 'its state has no image there' }
    } catch (error) {
      return { type: 'load', load: undefined, reason: reasonOf(error) }
    }
  }

  account(): Account {
    const { made, held } = this.#player
    return { fault: made.fault?.message, outputs: made.outputs, held: serialized(held) }
  }
}

function serialized(held: unknown): Uint8Array | undefined {
  try {
    return serialize(held)
  } catch {
    return undefined
  }
}

let run: Run | undefined

async function begin(opening: Opening): Promise<Answer> {
  if (opening.shiftMs !== 0) shiftDate(opening.shiftMs)
  // Never closed: it keeps in place what the application may take out of its objects.
  setTrap({ mode: 'report', report: () => {} })
  run = new Run(opening, await appModule(opening.app))
  return { type: 'ready', migratesTo: run.migratesTo }
}

async function answerTo(question: Question): Promise<Answer> {
  if (question.ask === 'open') return begin(question)
  if (run === undefined) throw new Error('nothing was opened')
  if (question.ask === 'load') return run.load()
  if (question.ask === 'account') return { type: 'account', account: run.account() }
  return { type: 'stand', stand: run.advance(question.to) }
}

process.on('message', (question: Question) => {
  const failed = (error: unknown): Answer => ({ type: 'failed', reason: reasonOf(error) })
  void answerTo(question)
    .catch(failed)
    .then((answer) => process.send?.(answer))
})
