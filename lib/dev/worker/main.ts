/** The process in which `hotpair dev` runs one version of the code. `messages.ts` lists its requests. */

import { subscribe } from 'node:diagnostics_channel'
import { resolve } from 'node:path'
import { Worker } from 'node:worker_threads'
import { ConfigError, isPairError, PairError, reasonOf } from '../../api/errors.js'
import { maxNameLength } from '../../calls/messages.js'
import { systemClock } from '../../runtime/clock.js'
import { exportedFunction } from '../../service/app-module.js'
import {
  AccessHooks,
  type Authenticate,
  type CanWatch,
} from '../../service/gateway/access-hooks.js'
import { RepeatFilter } from '../../util/repeat-filter.js'
import type { Request, Results, WorkerMessage, WorkerPorts, WorkerSettings } from '../messages.js'
import { KeptState } from './kept-state.js'
import { type Guards, openListeners } from './listeners.js'
import { DevPair } from './pair.js'
import { type LoadedService, loadService, missingFilesOf, sourcesOf } from './sources.js'
import { readState, type SavedState } from './state-file.js'
import { errorText } from './texts.js'

type Handlers = {
  [Name in keyof Results]: (argument: unknown) => Results[Name] | Promise<Results[Name]>
}

const settings: WorkerSettings = JSON.parse(process.argv.pop() ?? '')
/** The application may change the working directory. */
const modulePath = resolve(settings.module)
const reported = new RepeatFilter()
const noted = new RepeatFilter()
/** Until this worker serves, the former one may hold a port that the module opens. */
let heldReports: unknown[] | undefined = []
let missingFiles: readonly string[] = []

function send(message: WorkerMessage['hotpair']): void {
  // Without a callback, a closed channel would raise an error.
  process.send?.({ hotpair: message }, () => {})
}

/** Both members report most faults, and so does each retry. */
function report(error: unknown): void {
  const message = errorText(error)
  if (!reported.admits(message.replace(/frames? \d+/g, ''), systemClock.now())) return
  send({ type: 'error', message, code: isPairError(error) ? error.code : undefined })
}

function onThrown(handler: string, thrown: unknown): void {
  const message = `${handler} threw: ${errorText(thrown)}`
  // The text may differ for each argument, but the place does not.
  const place = /\n {4}at .*/.exec(message)?.[0] ?? handler
  if (noted.admits(place, systemClock.now())) send({ type: 'note', message })
}

/** Returns whether `error` is about a port that is in use. */
function notePortConflict(error: unknown): boolean {
  const isConflict = reasonOf(error).includes('EADDRINUSE')
  if (isConflict) send({ hasPortConflict: true })
  return isConflict
}

function guardsOf({ service, exports }: LoadedService): Guards {
  const { module, usesAuth } = settings
  const hooks = new AccessHooks({ ...service, clock: systemClock, member: { report } })
  const given = usesAuth ? exports : {}
  const authenticate = exportedFunction<Authenticate>(given, 'authenticate', module)
  const canWatch = exportedFunction<CanWatch>(given, 'canWatch', module)
  if (usesAuth && !authenticate && !canWatch)
    throw new ConfigError('--auth', `--auth needs ${module} to export authenticate or canWatch`)
  const callerIn = (token: string) => token.split(':', 1)[0]?.slice(0, maxNameLength) || undefined
  const credentials = authenticate
    ? { tokens: [], authenticate: hooks.guardAuthenticate(authenticate) }
    : { tokens: [''], authenticate: callerIn }
  return { hooks, credentials, canWatch: canWatch && hooks.guardCanWatch(canWatch) }
}

function handlersOf(loaded: LoadedService): Omit<Handlers, 'load' | 'files'> {
  const guards = guardsOf(loaded)
  const kept = new KeptState({ ...loaded, path: settings.stateFile })
  const pair = new DevPair({ ...loaded, ...guards, kept }, { log: send, report, onThrown })
  const start = async (saved: SavedState | undefined): Promise<WorkerPorts> => {
    await pair.start(saved)
    return await openListeners(pair, loaded.service, guards)
  }
  return {
    start: () => start(readState(settings.stateFile)),
    startEmpty: () => start(undefined),
    async serve() {
      pair.serve()
      const note = (message: string) => send({ type: 'note', message })
      for (const error of heldReports ?? []) report(error)
      heldReports = undefined
      for (const finding of kept.findings) note(finding)
      if (kept.added.length > 0)
        note(
          `added ${kept.added.join(', ')} from init(); a deployed pair needs version and migrate`,
        )
      if (typeof loaded.exports['feed'] === 'function') note('only hotpair run calls feed()')
      // Only now has the former worker left the port.
      const inspector = settings.isInspected ? await import('node:inspector') : undefined
      if (inspector?.url() === undefined) inspector?.open()
    },
    view: () => pair.view,
    kill: () => pair.replacePrimary('kill'),
    switchover: () => pair.replacePrimary('switchover'),
    publish: (message) => pair.publish(Object(message)),
    pause: () => pair.pause(),
    save: () => pair.primary && kept.save(pair.primary, true),
    resume: () => pair.resume(),
  }
}

/** `hotpair dev` asks for the state before it ends this process, so the application must not exit first. */
function ignoreSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    const former = process.listeners(signal)
    process.on(signal, () => {})
    for (const listener of former) process.off(signal, listener)
  }
}

const handlers: Partial<Handlers> = {
  async load() {
    const loaded = await loadService(settings.module).catch((error: unknown) => {
      missingFiles = missingFilesOf(error)
      notePortConflict(error)
      throw error
    })
    ignoreSignals()
    Object.assign(handlers, handlersOf(loaded))
  },
  files: () => [...sourcesOf(modulePath), ...missingFiles],
}

async function answer({ id, name, argument }: Request): Promise<void> {
  try {
    send({ id, result: await handlers[name]?.(argument) })
  } catch (error) {
    const code = isPairError(error) ? error.code : 'ERR_HOTPAIR_DEV'
    send({ id, failure: { code, message: errorText(error) } })
  }
}

process.on('message', (request: Request) => void answer(request))
process.on('disconnect', () => process.exit())
ignoreSignals()
const watchdog = new URL('./watchdog.js', import.meta.url)
// The thread needs none of the application's loaders.
new Worker(watchdog, { workerData: process.ppid, execArgv: [], env: {} }).unref()
process.on('uncaughtException', (cause) => {
  const text = `an uncaught error, which can end a deployed member: ${reasonOf(cause)}`
  const error = new PairError('ERR_HOTPAIR_DEV', text, { cause })
  if (heldReports && notePortConflict(cause)) heldReports.push(error)
  else report(error)
})
// The module may catch the error itself.
subscribe('tracing:net.server.listen:error', (event) => notePortConflict(Object(event).error))
// An error from deep inside a table must still have the handler's line.
Error.stackTraceLimit = 30
