/**
 * Opens a member's heartbeat thread: in this process, or in a unit process, which is started if
 * none is running.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { createConnection, Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { isPairError, NativeError, reasonOf } from '../api/errors.js'
import { programOf } from '../api/program.js'
import { childEnvironment } from '../config/environment.js'
import type { Config } from '../config/index.js'
import {
  type Heartbeat,
  type HeartbeatOptions,
  openHeartbeat,
  timingOptions,
} from '../native/heartbeat.js'
import type { MarksPort } from '../ports/heartbeat.js'
import { systemClock } from '../runtime/clock.js'
import { heartbeatKeys, pairDigest } from '../unit/keys.js'
import {
  type HeartbeatStart,
  RemoteHeartbeat,
  type RemoteHeartbeatOptions,
} from '../unit/remote-heartbeat.js'
import { unitSocketPath } from '../unit/socket-path.js'
import { type Incarnation, millis } from '../util/branded.js'
import { familyOf, type ResolvedHosts } from './dns.js'

type HeartbeatOwner = Pick<RemoteHeartbeatOptions, 'ring' | 'moved' | 'stuck'>

/** Stands in for the peer's address while its name does not resolve. */
const unspecifiedAddress = { 4: '0.0.0.0', 6: '::' } as const

/** How long a newly started unit may take to listen, and how often its socket is tried. */
const unitStartTimeoutMs = 5_000
const unitPollMs = 5
/** How long to keep trying after that unit exits, as it may have yielded to another one. */
const unitReplaceTimeoutMs = 500
/** How long a unit started here waits for a restarted server after its server has died. */
const unitLingerMs = 10_000
/** How much of the unit's stderr is kept for the error message. */
const maxStderrLength = 2_000

/**
 * Opens the heartbeat thread where `config.unit` says.
 *
 * @throws NativeError if the ports cannot be opened, or `ERR_HOTPAIR_UNIT` if no unit listens in
 * time.
 */
export async function openMemberHeartbeat<State>(
  config: Config<State>,
  incarnation: Incarnation,
  hosts: ResolvedHosts,
  owner: HeartbeatOwner,
): Promise<Heartbeat | RemoteHeartbeat> {
  const { heartbeatMs, windowMs, hangAfterMs } = config
  const timing = { heartbeatMs, windowMs, hangAfterMs }
  // A new incarnation has sent and received nothing.
  const freshStart: HeartbeatStart = { firstSeq: 0n, knownPeer: 0n, timing }
  const options = (start: HeartbeatStart) => heartbeatOptions(config, incarnation, hosts, start)
  if (config.unit === 'embedded') return openHeartbeat(options(freshStart), () => owner.ring())
  const path = config.unitSocket ?? unitSocketPath(config.pair, config.member)
  let remote: RemoteHeartbeat | undefined
  const onChange = () => remote?.onNotified()
  const attach = (start: HeartbeatStart) =>
    openHeartbeat({ ...options(start), unit: path }, onChange)
  const attached = await attachOrStartUnit(path, () => attach(freshStart))
  remote = new RemoteHeartbeat(
    {
      clock: systemClock,
      timing,
      places: {
        here: (start) => openHeartbeat(options(start), onChange),
        atUnit: attach,
        startUnit: (onExit) => ensureUnit(path, onExit),
        endUnit: killUnit,
      },
      ...owner,
    },
    attached,
  )
  return remote
}

/** Forwards delivery marks to the heartbeat, which is opened only after the server is created. */
export function forwardMarks(heartbeat: () => Heartbeat | RemoteHeartbeat | undefined): MarksPort {
  return {
    beginEpoch: (epoch, channels) => heartbeat()?.marks.beginEpoch(epoch, channels),
    begun: (channel, number) => heartbeat()?.marks.begun(channel, number),
    sent: (channel, number) => heartbeat()?.marks.sent(channel, number),
    end: () => heartbeat()?.marks.end(),
  }
}

/**
 * Starts `hotpair unit` as a detached process that listens at `path`. The unit exits when its
 * server closes, and outlives a crash by `unitLingerMs`. If it exits while this process lives,
 * `onExit` gets its stderr, or else its exit status.
 */
export function startUnit(path: string, onExit: (reason: string) => void): void {
  const program = fileURLToPath(new URL('../cli/main.js', import.meta.url))
  const args = [program, 'unit', '--socket', path, '--once', '--linger', String(unitLingerMs)]
  let child: ChildProcess
  try {
    child = spawn(process.execPath, [...args, '--quiet'], {
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
      cwd: '/',
      env: childEnvironment(),
    })
  } catch (error) {
    // Node.js throws some failures, such as ENOMEM, and emits others.
    return onExit(reasonOf(error))
  }
  let stderr = ''
  // Without a free descriptor there is no pipe.
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    stderr = (stderr + text).slice(0, maxStderrLength)
  })
  // A broken pipe must not crash this process.
  child.stderr?.on('error', () => {})
  child.on('error', (error) => onExit(reasonOf(error)))
  // Unlike 'exit', 'close' comes after the last of stderr.
  child.on('close', (code, signal) => {
    if (child.pid !== undefined) onExit(stderr.trim() || `with ${signal ?? `code ${code}`}`)
  })
  // Neither the child nor its pipe may keep this process alive.
  child.unref()
  if (child.stderr instanceof Socket) child.stderr.unref()
}

function heartbeatOptions<State>(
  config: Config<State>,
  incarnation: Incarnation,
  hosts: ResolvedHosts,
  { firstSeq, knownPeer, timing }: HeartbeatStart,
): HeartbeatOptions {
  const { pair, member, secrets, onHang, addresses } = config
  return {
    pair: pairDigest(pair),
    self: member === 'a' ? 0 : 1,
    incarnation,
    firstSeq,
    known: knownPeer,
    keys: heartbeatKeys(pair, secrets),
    followsPeerKeys: config.hasRawSecret,
    ...timingOptions(timing),
    dials: member === 'b',
    killsHung: onHang === 'kill',
    reportsCrashes: config.onSuspect !== 'retry' || programOf(config.app) !== undefined,
    reportsAllCrashes: programOf(config.app)?.isStrict === true && config.storage === undefined,
    links: hosts.self.map((selfHost, link) => {
      const { port = 0 } = addresses.peer[link] ?? {}
      return {
        selfHost,
        selfPort: addresses.self[link]?.port ?? 0,
        peerHost: hosts.peer[link] ?? unspecifiedAddress[familyOf(selfHost)],
        peerPort: port,
        peerDataPort: port + 1,
      }
    }),
  }
}

/** Attaches to the unit at `path`. If there is none, starts one and polls until it listens. */
async function attachOrStartUnit(path: string, attach: () => Heartbeat): Promise<Heartbeat> {
  let deadline = systemClock.now() + unitStartTimeoutMs
  let exitReason: string | undefined
  for (let isStarted = false; ; isStarted = true) {
    try {
      return attach()
    } catch (error) {
      if (!isPairError(error) || error.code !== 'ERR_HOTPAIR_UNIT') throw error
      if (systemClock.now() > deadline) {
        if (exitReason === undefined) throw error
        const message = `${error.message}; a new unit was started but exited: ${exitReason}`
        throw new NativeError('ERR_HOTPAIR_UNIT', message, { cause: error })
      }
    }
    if (!isStarted) {
      startUnit(path, (reason) => {
        exitReason = reason
        deadline = systemClock.now() + unitReplaceTimeoutMs
      })
    }
    await new Promise<void>((resolve) => systemClock.setTimer(millis(unitPollMs), resolve))
  }
}

/**
 * Starts a unit unless one listens at `path`, for example because a service manager restarted it.
 * Forking pauses this process and its heartbeats for about 50 ms per gigabyte of memory.
 */
function ensureUnit(path: string, onExit: (reason: string) => void): void {
  const probe = createConnection(path, () => probe.destroy())
  probe.on('error', () => startUnit(path, onExit))
}

function killUnit(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The unit has already exited, and its socket closes by itself.
  }
}
