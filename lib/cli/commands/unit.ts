/**
 * `hotpair unit`: runs a member's unit as a separate process. It is started by an operator, by a
 * service manager, or by a server with `unit: 'process'`. Keep the imports few: they add to the
 * start-up time and memory of every unit process.
 *
 * A second unit on the same socket exits at once, with one exception: a permanent unit replaces a
 * temporary one (`--once`, as a server starts it). Otherwise a service manager would fail to start
 * its unit for as long as that server lives.
 */

import { readdirSync, readFileSync, statSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import type { SettingsObject, Warn } from '../../config/check.js'
import { checkNumber, checkString, rejectUnknownKeys } from '../../config/check.js'
import { findMember, requireMember, resolveValues } from '../../config/settings-values.js'
import { checkSocketPath } from '../../config/unit.js'
import {
  openUnit,
  type ServiceManager,
  type UnitHandle,
  type UnitReport,
} from '../../native/unit.js'
import type { Timer } from '../../ports/clock.js'
import { systemClock } from '../../runtime/clock.js'
import { unitSocketPath } from '../../unit/socket-path.js'
import { attempt } from '../../util/attempt.js'
import { type MemberId, millis } from '../../util/branded.js'
import { exitWithUsage, flag, parseFlags, parseOrExit } from '../args.js'
import { readSettings, warnIfDubiousPath } from '../config-file.js'
import { ignoreOutputErrors, printError, printJson } from '../output.js'
import { onStop } from '../signals.js'

const usage = `usage: hotpair unit (--config FILE | --socket PATH) [OPTION...]

Run a member's unit, which sends heartbeats and detects failures, as a separate process. Each state
change is logged as a line of JSON. Supports systemd's Type=notify and watchdog.

options:
  --config FILE  JSON file with "socket", or "pair" and "member", and optionally "once",
                 "lingerMs" and "quiet". Command-line options override it
  --member ID    Overrides "member", as for 'hotpair run'
  --socket PATH  The socket to which the server connects: absolute, at most 107 bytes
  --once         Exit when the server closes cleanly
  --linger MS    Exit after MS milliseconds without a server (default: never)
  --quiet        Do not log state changes
  --json         No effect; the output is always JSON

examples:
  hotpair unit --config /etc/line-4/unit.json
  hotpair unit --socket /run/line-4/a --once

exit codes:
  0  stopped by a signal, --once or --linger
  1  the unit cannot listen, or its socket was removed
  2  invalid arguments or settings`

/** Indexed by `UnitReport.phase`. */
const phases = ['waiting', 'serving', 'gone'] as const

/** How long to wait for a temporary unit to release the socket, and how often to retry. */
const replaceTimeoutMs = 2_000
const replaceRetryMs = 20
const socketCheckMs = 1_000
/** One day. To wait indefinitely, omit the setting. */
const maxLingerMs = 86_400_000
/** One year. */
const maxWatchdogMicros = 31_536_000_000_000

const fileKeys = new Set(['socket', 'pair', 'member', 'once', 'lingerMs', 'quiet'])

interface UnitSettings {
  readonly socket: string
  /** Exit when the server closes cleanly. */
  readonly once: boolean
  /** Exit after this long without a server. Undefined means never. */
  readonly lingerMs: number | undefined
  readonly quiet: boolean
}

/** Resolves once the unit listens. The process then runs until it is stopped. */
export async function unitCommand(args: readonly string[]): Promise<void> {
  const settings = parseOrExit(() => unitSettings(args), usage)
  if (settings === 'help') console.log(usage)
  else await new UnitProcess(settings).run()
}

class UnitProcess {
  readonly #settings: UnitSettings
  #unit: UnitHandle | undefined
  /** The `fileId` of the socket that this unit created. */
  #socketId = ''
  #lingerTimer: Timer | undefined

  constructor(settings: UnitSettings) {
    this.#settings = settings
  }

  async run(): Promise<void> {
    onStop(() => this.#exit())
    const unit = await listen(this.#settings, (report) => this.#onChange(report))
    this.#unit = unit
    this.#socketId = fileId(this.#settings.socket)
    ignoreOutputErrors()
    this.#watchSocket()
    this.#onChange(unit.report())
  }

  #onChange({ phase: index, incarnation: _, ...report }: UnitReport): void {
    const { once, lingerMs, quiet } = this.#settings
    const phase = phases[index]
    if (!quiet) printJson({ phase, ...report })
    this.#lingerTimer?.clear()
    if (phase === 'waiting' && once && report.taken > 0) return this.#exit()
    if (phase === 'serving' || lingerMs === undefined) return
    this.#lingerTimer = systemClock.setTimer(millis(lingerMs), () => this.#exit())
  }

  /**
   * Exits if the socket file is gone and no server is connected: the next server could neither
   * reach this unit nor bind the ports that it holds. The timer also keeps the process alive,
   * which the unit's native threads do not.
   */
  #watchSocket(): void {
    const { socket } = this.#settings
    const isServing = phases[this.#unit?.report().phase ?? 0] === 'serving'
    if (!isServing && fileId(socket) !== this.#socketId) {
      printError(`the socket ${socket} was removed, so no server can connect to this unit`)
      this.#exit(1)
    }
    systemClock.setTimer(millis(socketCheckMs), () => this.#watchSocket())
  }

  #exit(code = 0): never {
    this.#unit?.close()
    process.exit(code)
  }
}

/** Opens the unit or exits. A permanent unit first stops a temporary one on its socket. */
async function listen(
  { socket, once }: UnitSettings,
  onChange: (report: UnitReport) => void,
): Promise<UnitHandle> {
  const deadline = systemClock.now() + replaceTimeoutMs
  for (let isReplacing = false; ;) {
    try {
      return openUnit(socket, serviceManager(process.env, process.pid), onChange)
    } catch (error) {
      if (error instanceof ConfigError) return exitWithUsage(error.message, usage)
      const isInUse = isPairError(error) && error.code === 'ERR_HOTPAIR_ADDRESS_IN_USE'
      if (isInUse && !once) isReplacing = stopTemporaryUnits(socket) || isReplacing
      if (!isReplacing || systemClock.now() > deadline) {
        printError(reasonOf(error))
        return process.exit(1)
      }
    }
    await sleep(replaceRetryMs)
  }
}

/**
 * Sends SIGTERM to the temporary units on `socket`, and returns whether there were any. They are
 * found by their command lines in /proc, so only on Linux.
 */
function stopTemporaryUnits(socket: string): boolean {
  const pids = listPids().filter((pid) => isTemporaryUnit(pid, socket))
  for (const pid of pids) {
    try {
      process.kill(Number(pid), 'SIGTERM')
    } catch {
      // The process has already exited.
    }
  }
  return pids.length > 0
}

function listPids(): string[] {
  return attempt(() => readdirSync('/proc').filter((name) => /^\d+$/.test(name))) ?? []
}

function isTemporaryUnit(pid: string, socket: string): boolean {
  try {
    const [, , command, ...rest] = readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0')
    if (command !== 'unit' || !rest.includes('--once') || !rest.includes(socket)) return false
    // In a container or a private /tmp, the same path may name a different file.
    return fileId(`/proc/${pid}/root${socket}`) === fileId(socket)
  } catch {
    return false
  }
}

/** The device and inode of a file; empty if it does not exist. */
function fileId(path: string): string {
  const file = statSync(path, { throwIfNoEntry: false })
  return file === undefined ? '' : `${file.dev} ${file.ino}`
}

/**
 * Reads the sd_notify(3) variables. A watchdog meant for another process than `pid`, such as the
 * parent, is ignored.
 *
 * @throws ConfigError if WATCHDOG_USEC is invalid.
 */
export function serviceManager(env: NodeJS.ProcessEnv, pid: number): ServiceManager {
  const { NOTIFY_SOCKET: notifySocket = '', WATCHDOG_PID: watched, WATCHDOG_USEC: timeout } = env
  const isOurs = watched === undefined || watched === String(pid)
  if (notifySocket === '' || timeout === undefined || !isOurs) {
    return { notifySocket, watchdogMicros: 0 }
  }
  return { notifySocket, watchdogMicros: parseWhole('WATCHDOG_USEC', timeout, maxWatchdogMicros) }
}

/**
 * Validates the arguments and the file; an option overrides the same setting in the file.
 *
 * @throws ConfigError that names the option or key.
 */
export function unitSettings(args: readonly string[]): UnitSettings | 'help' {
  const options = {
    config: { type: 'string' },
    member: { type: 'string' },
    socket: { type: 'string' },
    once: { type: 'boolean', default: false },
    linger: { type: 'string' },
    quiet: { type: 'boolean', default: false },
  } as const
  const flags = parseFlags(args, options, { allowPositionals: false }).values
  if (flags.help) return 'help'
  const check = (given: SettingsObject, warn: Warn) => checkFile(given, warn, flags.member)
  const file = flags.config === undefined ? check({}, () => {}) : readSettings(flags.config, check)
  const socket =
    flags.socket === undefined ? file.socket : checkSocketPath('--socket', flags.socket)
  if (socket === undefined) {
    const remedy = 'pass --socket, or --config with "socket" or with "pair" and "member"'
    throw new ConfigError('socket', `missing socket: ${remedy}`)
  }
  const { linger } = flags
  return {
    socket,
    once: flags.once || file.once,
    lingerMs: linger === undefined ? file.lingerMs : parseWhole('--linger', linger, maxLingerMs),
    quiet: flags.quiet || file.quiet,
  }
}

function parseWhole(key: string, given: string, max: number): number {
  return checkNumber(key, /^\d+$/.test(given) ? Number(given) : given, 0, max, true)
}

function checkFile(written: SettingsObject, warn: Warn, memberFlag: string | undefined) {
  const given = resolveValues(written, { member: findMember(written, memberFlag) })
  rejectUnknownKeys(given, fileKeys, '')
  const { socket, once, lingerMs, quiet } = given
  warnIfDubiousPath('socket', socket, warn)
  return {
    socket: configuredSocket(given, () => requireMember(written, memberFlag)),
    once: flag('once', once),
    lingerMs:
      lingerMs === undefined ? undefined : checkNumber('lingerMs', lingerMs, 0, maxLingerMs, true),
    quiet: flag('quiet', quiet),
  }
}

/** An explicit path, or the default path that the server derives from `pair` and `member`. */
function configuredSocket(given: SettingsObject, member: () => MemberId): string | undefined {
  const { socket, pair } = given
  const isNamed = pair !== undefined || 'member' in given
  if (socket !== undefined) {
    if (isNamed) throw new ConfigError('socket', 'set either socket, or pair and member, not both')
    return checkSocketPath('socket', socket)
  }
  if (!isNamed) return undefined
  return unitSocketPath(checkString('pair', pair, 1, 64), member())
}
