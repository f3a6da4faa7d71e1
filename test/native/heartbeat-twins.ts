/** Runs one trace through the simulator's `SimHeartbeat` and through the C++ that it models. */

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { loadBinding } from '#lib/native/load.js'
import { SimTime, VirtualClock } from '#lib/sim/clock.js'
import type { SimPacket } from '#lib/sim/detector.js'
import { SimHeartbeat } from '#lib/sim/heartbeat.js'
import { incarnationOf, millis } from '#lib/util/branded.js'

export type Timing = readonly [heartbeatMs: number, windowMs: number, hangAfterMs: number]
export type Presence = readonly [role: number, epoch: number, steppedDown: number, ask: number]
/** The two sides number their packets differently, so an echo names the newest one after a step. */
type Echo = readonly [of: number, step: number]
type Loop = readonly [stallMs: number, isBusy: number, isGone: number]

export type Step =
  | readonly ['open', ...Timing, known: number]
  | readonly ['retime', ...Timing]
  | readonly ['announce', ...Presence]
  | readonly ['hear', from: number, seq: number, ...Echo, ...Loop, ...Presence]
  | readonly ['wait' | 'block', ms: number]
  | readonly ['arm', epoch: number]
  | readonly ['disarm' | 'openGate' | 'closeGate']
  // The event loop, the heartbeat thread, the server's process, and the peer's ports.
  | readonly ['stall' | 'resume' | 'stop' | 'wake' | 'crash' | 'die' | 'refuse' | 'reject']

/** The state after a step. Fields that start with `said` describe the newest packet sent. */
export type State = ReturnType<Model['state']> & NativeOnly
type NativeOnly = Partial<Record<'nowMs' | 'tickedAtMs' | 'saidAnswer', number>>

export const self = 1
export const startMs = 1_000

const root = fileURLToPath(new URL('../../../', import.meta.url))
/** Keeps a preloaded sanitizer out of the compiler and the program. */
const env = { PATH: process.env['PATH'] }
const program = build()

/** Compiles heartbeat_trace.cpp, unless that was done with the same sources. */
function build(): string {
  const filesIn = (folder: string) => readdirSync(root + folder).map((name) => `${folder}/${name}`)
  const main = 'native/test/programs/heartbeat_trace.cpp'
  const library = [...filesIn('native/base'), ...filesIn('native/heartbeat')]
  const hash = createHash('sha256')
  for (const path of [main, 'native/test/hand_loop.hpp', ...library])
    hash.update(readFileSync(root + path))
  const path = `${root}.cache/heartbeat-trace-${hash.digest('hex').slice(0, 16)}`
  if (existsSync(path)) return path
  // One unit compiles several times faster than its files. vouch.cpp and gate.cpp share a name.
  const linked = /(heartbeat\/(?!poller|socket|vouch)\w+|check|siphash|unique_fd_posix)\.cpp$/
  const unit = [...library.filter((file) => linked.test(file)), main]
  const input = unit.map((file) => `#include "${file}"\n`).join('')
  const own = `${path}-${process.pid}`
  const flags = '-std=c++20 -fno-exceptions -Wall -Wextra -Wconversion -Werror -Inative'.split(' ')
  const sources = ['native/heartbeat/vouch.cpp', '-x', 'c++', '-']
  mkdirSync(`${root}.cache`, { recursive: true })
  execFileSync('g++', [...flags, '-o', own, ...sources], { cwd: root, env, input })
  renameSync(own, path)
  return path
}

export function runNative(steps: readonly Step[]): State[] {
  const input = steps.map((step) => step.join(' ')).join('\n')
  const options = { input, env, encoding: 'utf8', maxBuffer: 2 ** 26, timeout: 60_000 } as const
  const { suspicion, verdict } = loadBinding().facts
  const nameOf = (codes: object, code: number) =>
    Object.keys(codes).find((name) => codes[name] === code)
  return execFileSync(program, options)
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line))
    .map((state) => ({
      ...state,
      suspicion: nameOf(suspicion, state.suspicion),
      verdict: nameOf(verdict, state.verdict).replace('processGone', 'process-gone'),
    }))
}

export async function runModel(steps: readonly Step[]): Promise<State[]> {
  const model = new Model()
  const states: State[] = []
  for (const step of steps) {
    await model.take(step)
    states.push(model.state())
  }
  return states
}

class Model {
  readonly #clock = new VirtualClock()
  readonly #highestSeq = new Map()
  #heartbeat: SimHeartbeat
  /** Indexed by sequence number. */
  readonly #sentAt = [0]
  #said: SimPacket | undefined
  readonly #saidAfter: (SimPacket | undefined)[] = []
  #collected = 0n
  #isSuperseded = false
  #isNotified = false

  constructor() {
    this.#clock.spend(millis(startMs))
  }

  async take(step: Step): Promise<void> {
    this.#isNotified = false
    this.#act(step)
    await this.#clock.run(this.#clock.now() + (step[0] === 'wait' ? step[1] : 0))
    this.#saidAfter.push(this.#said)
  }

  state() {
    const view = this.#heartbeat.view()
    const said = this.#said
    return {
      suspicion: view.suspicion,
      verdict: view.verdict,
      verdictAtMs: view.verdictAtMs,
      peer: Number(view.peerIncarnation),
      peerEpoch: view.presence[8] ?? 0,
      isPeerBusy: Number(view.isPeerBusy),
      heardAtMs: view.heardAtMs,
      answeredSentAtMs: this.#sentAt[Number(view.answeredSeq)],
      stallCount: view.stallCount,
      isGateOpen: Number(this.#heartbeat.isGateOpen()),
      gateLapses: view.gateLapses,
      steppedDownEpoch: Number(view.steppedDownEpoch),
      collectedEpoch: Number(this.#collected),
      isSuperseded: Number(this.#isSuperseded),
      saidAtMs: this.#sentAt.at(-1),
      saidStallMs: said?.loopStallMs ?? 0,
      saidBusy: Number(said?.isBusy ?? 0),
      saidGone: Number(said?.isGone ?? 0),
      saidSteppedDown: said?.presence[56] ?? 0,
      saidEchoOf: Number(said?.echo.of ?? 0),
      saidEchoSeq: said?.echo.seq ?? 0,
      isNotified: Number(this.#isNotified),
    }
  }

  #act([name, ...numbers]: Step): void {
    const heartbeat = this.#heartbeat
    const actions: Record<Step[0], () => unknown> = {
      open: () => this.#open(numbers),
      hear: () => this.#hear(numbers),
      retime: () => heartbeat.retime(timingOf(numbers)),
      announce: () => heartbeat.announce(presenceOf(numbers)),
      wait: () => {},
      block: () => heartbeat.announceBlock(numbers[0]),
      arm: () => heartbeat.arm(BigInt(numbers[0])),
      disarm: () => {
        this.#collected = heartbeat.disarm()
      },
      openGate: () => heartbeat.openGate(),
      closeGate: () => heartbeat.closeGate(),
      stall: () => heartbeat.loopStalled(),
      resume: () => heartbeat.loopResumed(),
      stop: () => heartbeat.stop(),
      wake: () => heartbeat.wake(),
      crash: () => heartbeat.reportCrash(),
      die: () => heartbeat.serverGone(),
      refuse: () => heartbeat.onRefused(incarnationOf(heartbeat.view().peerIncarnation)),
      reject: () => heartbeat.onRejected(),
    }
    actions[name]()
  }

  #open(numbers: number[]): void {
    this.#heartbeat?.end()
    this.#heartbeat = new SimHeartbeat({
      time: new SimTime(this.#clock, { rate: 1, wallOffsetMs: 0 }),
      self: incarnation(self),
      timing: timingOf(numbers),
      firstSeq: this.#sentAt.length - 1,
      known: incarnation(numbers[3]),
      highestSeq: this.#highestSeq,
      startsInMs: 0,
      unitPid: 1,
      send: (packet) => {
        this.#said = packet
        this.#sentAt.push(this.#clock.now())
      },
      ring: () => {
        this.#isNotified = true
      },
      closed() {},
      superseded: () => {
        this.#isSuperseded = true
      },
    })
  }

  #hear([from, seq, echoOf, echoStep, loopStallMs, isBusy, isGone, ...presence]: number[]): void {
    const echoed = this.#saidAfter[echoStep]
    this.#heartbeat.arrive({
      from: incarnation(from),
      seq,
      sentAt: 0,
      echo: { of: incarnation(echoOf), seq: echoed?.seq ?? 0, sentAt: echoed?.sentAt ?? 0 },
      presence: presenceOf(presence),
      loopStallMs,
      isBusy: isBusy === 1,
      frameNo: 0,
      intervalMs: Number.POSITIVE_INFINITY,
      isGone: isGone === 1,
      marks: undefined,
    })
  }
}

const incarnation = (number: number) => (number === 0 ? undefined : incarnationOf(BigInt(number)))

function timingOf([heartbeatMs, windowMs, hangAfterMs]: number[]) {
  return { heartbeatMs, windowMs, hangAfterMs }
}

/** Epochs must fit in a byte. The offsets are those of `lib/wire/presence.ts`. */
function presenceOf([role, epoch, steppedDown, ask]: number[]): Uint8Array {
  return Object.assign(new Uint8Array(128), { 1: role, 8: epoch, 56: steppedDown, 64: ask })
}
