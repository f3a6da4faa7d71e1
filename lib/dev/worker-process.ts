/** Starts a worker, and sends it requests. */

import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { PairError } from '../api/errors.js'
import { findTsx, isUnhandledTypeScript } from '../service/typescript.js'
import type { Answer, Results, WorkerMessage, WorkerSettings } from './messages.js'
import type { LogEntry } from './page/view.js'

export class WorkerProcess {
  /** Resolves with an error that says how. */
  readonly ended: Promise<PairError>
  /** The application has tried to open a port that is in use. */
  hasPortConflict = false
  readonly #child: ChildProcess
  readonly #asked = new Map<number, (answer: Omit<Answer, 'id'>) => void>()
  #failure: PairError | undefined
  #lastId = 0

  constructor(settings: WorkerSettings, log: (entry: LogEntry) => void) {
    const program = fileURLToPath(new URL('./worker/main.js', import.meta.url))
    const inherited = process.execArgv.filter((flag) => !/^--(inspect(?!-port)|watch)/.test(flag))
    const child = fork(program, [JSON.stringify(settings)], {
      execArgv: [...inherited, '--enable-source-maps', ...typeScriptFlags(settings.module)],
      // It makes `openService` refuse, in case the module calls it.
      env: { ...process.env, HOTPAIR_DEV_WORKER: '1' },
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
    })
    this.#child = child
    child.on('message', (sent: WorkerMessage | null) => {
      const message = sent?.hotpair
      if (message && 'id' in message) this.#asked.get(message.id)?.(message)
      else if (message && 'hasPortConflict' in message) this.hasPortConflict = true
      else if (message) log(message)
    })
    this.ended = new Promise((resolve) => {
      const end = (how: string) => {
        this.#failure = new PairError('ERR_HOTPAIR_DEV', `the application's process ${how}`)
        for (const settle of this.#asked.values()) settle({ failure: this.#failure })
        resolve(this.#failure)
      }
      child.on('error', ({ message }) => end(`has failed: ${message}`))
      child.on('exit', (code, signal) => end(`has ended with ${signal ?? `exit code ${code}`}`))
    })
  }

  /** Rejects with the worker's error, or when it ends. */
  ask<Name extends keyof Results>(name: Name, argument?: unknown): Promise<Results[Name]> {
    return new Promise((resolve, reject) => {
      if (this.#failure) return reject(this.#failure)
      const id = ++this.#lastId
      this.#asked.set(id, ({ result, failure }) => {
        this.#asked.delete(id)
        if (failure) return reject(new PairError(failure.code, failure.message))
        // The worker's handlers are checked against the same type.
        resolve(result as Results[Name])
      })
      this.#child.send({ id, name, argument }, () => {})
    })
  }

  kill(): Promise<unknown> {
    this.#child.kill('SIGKILL')
    return this.ended
  }
}

/** tsx runs any TypeScript on any Node.js, so a project that has it gets it. */
function typeScriptFlags(module: string): readonly string[] {
  if (!isUnhandledTypeScript(module)) return []
  const tsx = findTsx(module)
  if (tsx) return [`--import=${pathToFileURL(tsx)}`]
  return Reflect.get(process.features, 'typescript') === false ? ['--experimental-strip-types'] : []
}
