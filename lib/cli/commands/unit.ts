/**
 * `hotpair unit`: the system unit of a member as a process of its own. Operators and service
 * managers start it, and a server with `unit: 'process'` does by itself.
 *
 * It listens on a socket until it is ended by SIGTERM or SIGINT. A second one on the same socket
 * ends at once, and the first goes on; but one that a server has started gives way to one that
 * stays, or a service manager would start that in vain for as long as the server lives.
 */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { oneOf, refuseUnknown, text, within, wrong } from '../../config/check.js'
import { socketPath } from '../../config/unit.js'
import {
  openUnit,
  type ServiceManager,
  type UnitHandle,
  type UnitReport,
} from '../../native/unit.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { unitSocketPath } from '../../unit/socket-path.js'
import { millis } from '../../util/branded.js'
import { callOrRefuse, flagsIn, helpFlag, jsonAnyway, refuse } from '../args.js'
import { readSettings } from '../config-file.js'
import { print, printError } from '../output.js'

const usage = `usage: hotpair unit [--config FILE] [--socket PATH] [--once] [--linger MS] [--quiet]
                    [--json]

  --config FILE  JSON: { "socket" } or { "pair", "member" }, and "once", "lingerMs", "quiet";
                 an option of the command line counts before the file
  --socket PATH  where the server of the member finds it: absolute, at most 107 bytes
  --once         ends when its server closes in order
  --linger MS    ends so long after its server has died, unless another comes; default: never
  --quiet        says nothing on standard output, where else each change is a line of JSON
  --json         changes nothing: it says JSON anyway

Under systemd (Type=notify) it says when it listens and what it does, and answers the watchdog.

examples:
  hotpair unit --config /etc/line-4/unit.json
  hotpair unit --socket /run/line-4/a --once      ends with its server

exit codes: 0 it was ended, 1 it cannot listen (another unit does, or the path will not do) or its
socket was removed, 2 the call or the file is wrong`

const phases = ['waiting', 'serving', 'gone'] as const

/** How long a unit that was asked to give way may take, and how often it is looked for. */
const givesWayMs = 2_000
const givesWayLookMs = 20
/** Between two looks whether a server would still find this unit. */
const socketLookMs = 1_000

/** Runs until the process is ended. */
export async function unitCommand(args: readonly string[]): Promise<void> {
  const settings = settingsOf(args)
  if (settings === 'help') console.log(usage)
  else await new UnitProgram(settings).run()
}

function settingsOf(args: readonly string[]): UnitSettings | 'help' {
  return callOrRefuse(() => unitSettings(args), usage)
}

class UnitProgram {
  readonly #settings: UnitSettings
  #unit: UnitHandle | undefined
  /** The socket that it has made. */
  #file = ''
  /** Ends this process when nobody needs it any more. */
  #lingering: Timer | undefined

  constructor(settings: UnitSettings) {
    this.#settings = settings
  }

  async run(): Promise<void> {
    const unit = await open(this.#settings, (report) => this.#changed(report))
    this.#unit = unit
    this.#file = fileAt(this.#settings.socket)
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => this.#end())
    // Nobody has to listen to what it says.
    for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
    // The threads of the unit do not keep Node alive.
    const stay = () => {
      this.#look()
      systemClock.setTimer(millis(socketLookMs), stay)
    }
    stay()
    this.#changed(unit.report())
  }

  #changed({ phase, incarnation, ...report }: UnitReport): void {
    const { once, lingerMs, quiet } = this.#settings
    const { taken } = report
    if (!quiet) print(JSON.stringify({ phase: phases[phase], ...report }))
    this.#lingering?.clear()
    if (phase === 0 && once && taken > 0) return this.#end()
    if (phase === 1 || lingerMs === undefined) return
    this.#lingering = systemClock.setTimer(millis(lingerMs), () => this.#end())
  }

  /** Where its file is gone the next server cannot find it, nor have the ports that it holds. */
  #look(): void {
    const { socket } = this.#settings
    if (this.#unit?.report().phase === 1 || fileAt(socket) === this.#file) return
    printError(`somebody has removed ${socket}: no server can find this unit any more`)
    this.#end(1)
  }

  #end(code = 0): never {
    this.#unit?.close()
    process.exit(code)
  }
}

/** In the place of a unit that ends with its server, too, if this one stays. */
async function open(
  { socket, once }: UnitSettings,
  onRing: (report: UnitReport) => void,
): Promise<UnitHandle> {
  const until = systemClock.now() + givesWayMs
  for (let givesWay = false; ; ) {
    try {
      return openUnit(socket, serviceManager(process.env, process.pid), onRing)
    } catch (error) {
      if (error instanceof ConfigError) return refuse(error.message, usage)
      const isTaken = isPairError(error) && error.code === 'ERR_HOTPAIR_ADDRESS_IN_USE'
      if (isTaken && !once) givesWay = endPassingUnits(socket) || givesWay
      if (!givesWay || systemClock.now() > until) {
        printError(reasonOf(error))
        return process.exit(1)
      }
    }
    await new Promise<void>((resolve) => systemClock.setTimer(millis(givesWayLookMs), resolve))
  }
}

/* MERGED unit-settings.ts:
 * What `hotpair unit` is told, from its command line and its file, checked before anything is
 * opened.
 *
 * An option of the command line counts before the same setting of the file. A wrong value is named
 * with its bound and where it stands; an unknown one is refused, as in the options of a member.
 */

export interface UnitSettings {
  readonly socket: string
  /** Ends when its server closes in order. */
  readonly once: boolean
  /** Ends so long after its server has died, unless another comes. Undefined: never. */
  readonly lingerMs: number | undefined
  readonly quiet: boolean
}

/** A day: whoever wants longer wants for ever, and leaves it out. */
const longestLingerMs = 86_400_000

const fileKeys = ['socket', 'pair', 'member', 'once', 'lingerMs', 'quiet'] as const
const known: ReadonlySet<string> = new Set(fileKeys)
type FromFile = { readonly [Key in (typeof fileKeys)[number]]?: unknown }

/**
 * The settings, or `'help'` where that is asked for.
 *
 * @throws ConfigError with a sentence that names the option or the key.
 */
export function unitSettings(args: readonly string[]): UnitSettings | 'help' {
  const flags = flagsOf(args)
  if (flags.help) return 'help'
  const settings = flags.config === undefined ? ofFile({}) : readSettings(flags.config, ofFile)
  const socket = flags.socket === undefined ? settings.socket : socketPath('--socket', flags.socket)
  if (socket === undefined) {
    throw new ConfigError(
      'socket',
      'nothing says which unit this is: give --socket, or --config with socket, or pair and member',
    )
  }
  return {
    socket,
    once: flags.once || settings.once,
    lingerMs: flags.linger === undefined ? settings.lingerMs : lingerOf(flags.linger),
    quiet: flags.quiet || settings.quiet,
  }
}

function flagsOf(args: readonly string[]) {
  const options = {
    config: { type: 'string' },
    socket: { type: 'string' },
    once: { type: 'boolean', default: false },
    linger: { type: 'string' },
    quiet: { type: 'boolean', default: false },
    ...jsonAnyway,
    ...helpFlag,
  } as const
  return flagsIn({ args: [...args], options }).values
}

function lingerOf(text: string): number {
  const ms = /^\d+$/.test(text) ? Number(text) : text
  return within('--linger', ms, 0, longestLingerMs, true)
}

function ofFile(given: FromFile) {
  refuseUnknown(given, known, '')
  const { socket, pair, member, once, lingerMs, quiet } = given
  return {
    socket: socketOf(socket, pair, member),
    once: flag('once', once),
    lingerMs:
      lingerMs === undefined ? undefined : within('lingerMs', lingerMs, 0, longestLingerMs, true),
    quiet: flag('quiet', quiet),
  }
}

/** As the server finds it: by its path, or by the names of pair and member. */
function socketOf(socket: unknown, pair: unknown, member: unknown): string | undefined {
  const isNamed = pair !== undefined || member !== undefined
  if (socket !== undefined) {
    if (isNamed)
      throw wrong('socket', 'stands beside pair or member: give one or the other', socket)
    return socketPath('socket', socket)
  }
  if (!isNamed) return undefined
  return unitSocketPath(text('pair', pair, 1, 64), oneOf('member', member, ['a', 'b']))
}

/** Whether a switch is on; off where it is left out. */
export function flag(key: string, value: unknown): boolean {
  if (value === undefined) return false
  if (typeof value !== 'boolean') throw wrong(key, 'must be true or false', value)
  return value
}

/* MERGED passing-unit.ts:
 * Units that end with their server (`--once`), as one that a server has started for itself, and
 * that stand where one wants to be that stays.
 *
 * They are found by their command lines, which only Linux shows as files; elsewhere nobody is.
 */

/** Asks those that listen at `path` to end, and says whether there is one. */
export function endPassingUnits(path: string): boolean {
  const found = processes().filter((pid) => isPassing(pid, path))
  for (const pid of found) {
    try {
      process.kill(Number(pid), 'SIGTERM')
    } catch {
      // It has ended meanwhile.
    }
  }
  return found.length > 0
}

function processes(): string[] {
  try {
    return readdirSync('/proc').filter((name) => /^\d+$/.test(name))
  } catch {
    return []
  }
}

function isPassing(pid: string, path: string): boolean {
  try {
    const [, , command, ...rest] = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    if (command !== 'unit' || !rest.includes('--once') || !rest.includes(path)) return false
    // In a container, or with a /tmp of its own, another file may have that path.
    return fileAt(`/proc/${pid}/root${path}`) === fileAt(path)
  } catch {
    return false
  }
}

/** Which file it is; empty where there is none. */
export function fileAt(path: string): string {
  const file = statSync(path, { throwIfNoEntry: false })
  return file === undefined ? '' : `${file.dev} ${file.ino}`
}

/* MERGED service-manager.ts:
 * Who has started this process as a service, by what it has left in the environment (sd_notify(3)).
 */

/** A year: no watchdog waits longer. */
const mostMicros = 31_536_000_000_000

/**
 * The service manager of the process `pid`. A watchdog that waits for another process, as the
 * parent that this one was started by, is not ours to answer.
 *
 * @throws ConfigError when a variable is not what sd_notify(3) says.
 */
export function serviceManager(env: NodeJS.ProcessEnv, pid: number): ServiceManager {
  const { NOTIFY_SOCKET: notifySocket = '', WATCHDOG_PID: guarded, WATCHDOG_USEC: wait } = env
  const isOurs = guarded === undefined || guarded === String(pid)
  if (notifySocket === '' || wait === undefined || !isOurs) {
    return { notifySocket, watchdogMicros: 0 }
  }
  const micros = /^\d+$/.test(wait) ? Number(wait) : wait
  return { notifySocket, watchdogMicros: within('WATCHDOG_USEC', micros, 0, mostMicros, true) }
}
