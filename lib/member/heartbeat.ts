/**
 * The beats of a member: what they are opened with, and where they are sent from.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { createConnection, Socket } from 'node:net'
import { fileURLToPath } from 'node:url'
import { isPairError, NativeError, reasonOf } from '../api/errors.js'
import { environmentForOthers } from '../config/environment.js'
import type { Config } from '../config/index.js'
import { type Heartbeat, type HeartbeatOptions, openHeartbeat } from '../native/heartbeat.js'
import type { MarksPort } from '../ports/heartbeat.js'
import { systemClock } from '../runtime/clock.js'
import { beatKeys, pairDigest } from '../unit/keys.js'
import type { HeartbeatStart } from '../unit/remote-heartbeat.js'
import { RemoteHeartbeat } from '../unit/remote-heartbeat.js'
import { unitSocketPath } from '../unit/socket-path.js'
import { type Incarnation, millis } from '../util/branded.js'
import { familyOf, type Hosts } from './dns.js'

/** Where beats go while the other member's name cannot be resolved: nobody is there. */
const nowhere = { 0: '0.0.0.0', 4: '0.0.0.0', 6: '::' } as const

/** Of a member that has just started. */
const atFirst: HeartbeatStart = { firstSeq: 0n, known: 0n }

/** What the beat thread of the member of `config` needs to know. */
export function heartbeatOptions<State>(
  config: Config<State>,
  incarnation: Incarnation,
  { own, other }: Hosts,
  { firstSeq, known }: HeartbeatStart = atFirst,
): HeartbeatOptions {
  const { pair, member, secrets, heartbeatMs, windowMs, hangAfterMs, onHang, addresses } = config
  return {
    pair: pairDigest(pair),
    self: member === 'a' ? 0 : 1,
    incarnation,
    firstSeq,
    known,
    keys: beatKeys(pair, secrets),
    followsPeerKeys: config.hasRawSecret,
    intervalMicros: Math.round(heartbeatMs * 1_000),
    windowMicros: Math.round(windowMs * 1_000),
    hangAfterMs: Math.round(hangAfterMs),
    dials: member === 'b',
    killsHung: onHang === 'kill',
    reportsCrashes: config.onSuspect !== 'retry',
    links: own.map((selfHost, link) => {
      const { port = 0 } = addresses.peer[link] ?? {}
      return {
        selfHost,
        selfPort: addresses.self[link]?.port ?? 0,
        peerHost: other[link] ?? nowhere[familyOf(selfHost)],
        peerPort: port,
        peerDataPort: port + 1,
      }
    }),
  }
}

/** How long a unit that was started may take until it listens, and how often it is looked for. */
const unitPatienceMs = 5_000
const unitLookMs = 5
/** From the end of a unit until the one that it gave way to listens. */
const unitChangeMs = 500

export interface HeartbeatOwner {
  /** There may be something new to see. */
  ring(): void
  /** The beats are sent by another process than before. */
  moved(place: 'embedded' | 'process', reason: string): void
  /** Nobody can send them at the moment. */
  stuck(error: unknown): void
}

/**
 * Opens the beats of a member in this process, or at its unit, which is started if none is there.
 *
 * @throws NativeError as `openHeartbeat`; `ERR_HOTPAIR_UNIT` when no unit was there in time.
 */
export async function openBeats<State>(
  config: Config<State>,
  incarnation: Incarnation,
  hosts: Hosts,
  owner: HeartbeatOwner,
): Promise<Heartbeat | RemoteHeartbeat> {
  const optionsFrom = (start: HeartbeatStart) => heartbeatOptions(config, incarnation, hosts, start)
  if (config.unit === 'embedded') return openHeartbeat(optionsFrom(atFirst), () => owner.ring())
  const path = config.unitSocket ?? unitSocketPath(config.pair, config.member)
  let beats: RemoteHeartbeat | undefined
  const rung = () => beats?.rung()
  const places = {
    here: (start: HeartbeatStart) => openHeartbeat(optionsFrom(start), rung),
    atUnit: (start: HeartbeatStart) => openHeartbeat({ ...optionsFrom(start), unit: path }, rung),
    startUnit: (ended: (why: string) => void) => ensureUnit(path, ended),
    endUnit,
  }
  const first = await join(places.atUnit, (ended) => startUnit(path, ended))
  const { heartbeatMs } = config
  beats = new RemoteHeartbeat({ clock: systemClock, heartbeatMs, places, ...owner }, first)
  return beats
}

/** What is told when it has. */
export const killedFormer = {
  place: 'process',
  reason: 'the server before this one hung, and its unit has killed it',
} as const

/** Marks at wherever the beats are sent from. */
export function marksIn(beats: () => { readonly marks: MarksPort } | undefined): MarksPort {
  return {
    beginEpoch: (epoch, lanes) => beats()?.marks.beginEpoch(epoch, lanes),
    begun: (channel, number) => beats()?.marks.begun(channel, number),
    sent: (channel, number) => beats()?.marks.sent(channel, number),
    end: () => beats()?.marks.end(),
  }
}

/** Joins the unit that is there, else starts one and waits until it listens. */
async function join(
  atUnit: (start: HeartbeatStart) => Heartbeat,
  start: (ended: (why: string) => void) => void,
): Promise<Heartbeat> {
  let until = systemClock.now() + unitPatienceMs
  let whyEnded: string | undefined
  for (let isStarted = false; ; isStarted = true) {
    try {
      return atUnit(atFirst)
    } catch (error) {
      if (!isPairError(error) || error.code !== 'ERR_HOTPAIR_UNIT') throw error
      if (systemClock.now() > until) {
        if (whyEnded === undefined) throw error
        const why = `${error.message}; the one that was started ended: ${whyEnded}`
        throw new NativeError('ERR_HOTPAIR_UNIT', why, { cause: error })
      }
    }
    if (!isStarted) {
      start((why) => {
        whyEnded = why
        // It may have given way to another one, which does not listen yet.
        until = systemClock.now() + unitChangeMs
      })
    }
    await new Promise<void>((resolve) => systemClock.setTimer(millis(unitLookMs), resolve))
  }
}

/* MERGED start-unit.ts:
 * Starts the unit of a member as a process of its own: the same program as `hotpair unit`.
 *
 * A unit that a server has started ends with it when it closes, and outlives it when it dies: for
 * `lingerMs`, in which the server may be started again.
 */

/** How long a unit stays whose server has died, unless another one comes. */
const lingerMs = 10_000

/** Characters of what a unit says at its end that are kept: some sentences. */
const mostSaid = 2_000

/**
 * Starts a unit that listens at `path`, apart from this process: it outlives it. `ended` is told
 * why, if it ends while this process lives; the first sentence is that of the refusal, if one is.
 */
export function startUnit(path: string, ended: (why: string) => void): void {
  const program = fileURLToPath(new URL('../cli/main.js', import.meta.url))
  const args = [program, 'unit', '--socket', path, '--once', '--linger', String(lingerMs)]
  let child: ChildProcess
  try {
    child = spawn(process.execPath, [...args, '--quiet'], {
      detached: true,
      stdio: ['ignore', 'ignore', 'pipe'],
      cwd: '/',
      env: environmentForOthers(),
    })
  } catch (error) {
    // Node.js throws some failures, such as ENOMEM, and emits others.
    return ended(reasonOf(error))
  }
  let said = ''
  // Without a free descriptor there is no pipe.
  child.stderr?.setEncoding('utf8').on('data', (text: string) => {
    said = (said + text).slice(0, mostSaid)
  })
  // Whatever becomes of the pipe, it is not this process's concern.
  child.stderr?.on('error', () => {})
  child.on('error', (error) => ended(reasonOf(error)))
  // After the last of what it has said.
  child.on('close', (code, signal) => {
    if (child.pid !== undefined) ended(said.trim() || `with ${signal ?? `code ${code}`}`)
  })
  child.unref()
  // A pipe is a socket: neither it nor the child keeps this process alive.
  if (child.stderr instanceof Socket) child.stderr.unref()
}

/**
 * Starts a unit unless one listens at `path`, as that of a service manager does again. To start a
 * process stops this one, its beats too, while the kernel copies the map of its memory: some 50 ms
 * a gigabyte.
 */
export function ensureUnit(path: string, ended: (why: string) => void): void {
  const look = createConnection(path, () => look.destroy())
  look.on('error', () => startUnit(path, ended))
}

/** Ends the unit `pid` by SIGKILL, unless it is gone already. */
export function endUnit(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // Then its connection ends by itself.
  }
}
