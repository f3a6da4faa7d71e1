/**
 * `hotpair unit`: the system unit of a member as a process of its own. Operators and service
 * managers start it, and a server with `unit: 'process'` does by itself.
 *
 * It listens on a socket until it is ended by SIGTERM or SIGINT. A second one on the same socket
 * ends at once, and the first goes on; but one that a server has started gives way to one that
 * stays, or a service manager would start that in vain for as long as the server lives.
 */

import { ConfigError, isPairError, reasonOf } from '../api/errors.js'
import { openUnit, type UnitHandle, type UnitReport } from '../native/unit.js'
import type { Timer } from '../ports/clock.js'
import { systemClock } from '../runtime/clock.js'
import { millis } from '../util/branded.js'
import { print, printError } from './output.js'
import { endPassingUnits, fileAt } from './passing-unit.js'
import { callOrRefuse, refuse } from './refuse.js'
import { serviceManager } from './service-manager.js'
import { type UnitSettings, unitSettings } from './unit-settings.js'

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
