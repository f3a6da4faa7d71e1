/**
 * An application for `hotpair run` that feeds itself while it is primary. It prints what it holds,
 * accepts and delivers, so that a test can tell what a stop has lost.
 */

import { writeSync } from 'node:fs'
import type { Member, PlainApp } from 'hotpair'

interface State {
  count: number
  hash: number
}

const batch = 20
const data = Buffer.alloc(200)
/** What frame 30 does to the process: `block` or `kill`. */
const poison = process.env['POISON']

const since = { compactions: 0, batches: 0 }

/** Slows down without a compaction, whose process is given up if the log outgrows it. */
function pauseMs(compactions = 0): number {
  if (compactions > since.compactions) Object.assign(since, { compactions, batches: 0 })
  return Number(process.env['PAUSE_MS'] ?? (++since.batches < 60 ? 50 : 500))
}

/** Synchronous, so that a kill loses no line. */
function say(line: object): void {
  for (let isWritten = false; !isWritten;) {
    try {
      isWritten = writeSync(1, `${JSON.stringify(line)}\n`) > 0
    } catch (error) {
      if (Object(error).code !== 'EAGAIN') throw error
    }
  }
}

export const app: PlainApp<State> = {
  init: () => ({ count: 0, hash: 0 }),
  process(state, frame, ctx) {
    if (poison === 'block' && frame.seq === 30) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    }
    if (poison === 'kill' && frame.seq === 30) process.kill(process.pid, 'SIGKILL')
    state.count = frame.seq ?? 0
    state.hash = (Math.imul(state.hash, 31) + ctx.random() * 2 ** 32 + ctx.now) >>> 0
    ctx.send(Buffer.from(JSON.stringify(state)))
  },
  deliver({ history, number, isRepeat, data }) {
    say({ type: 'output', history, number, isRepeat, ...JSON.parse(Buffer.from(data).toString()) })
  },
}

export function feed(member: Member<State>): void {
  const sayLogged = () => say({ type: 'logged', frameNo: member.status().storage?.durableFrameNo })
  if (poison === 'block') setInterval(sayLogged, 20).unref()
  member.whilePrimary(async (signal) => {
    const state = member.read((current) => ({ ...current }))
    say({ type: 'began', history: member.history, ...state })
    if (poison) await member.until('paired')
    for (let count = state?.count ?? 0; !signal.aborted; count += batch) {
      const send = (_: unknown, index: number) =>
        member.receive(data, { source: 'self', seq: count + index + 1 })
      const results = await Promise.allSettled(Array.from({ length: batch }, send))
      if (results.some(({ status }) => status === 'rejected')) return
      const { unwrittenFrames = 0, compactions } = member.status().storage ?? {}
      const accepted = count + batch
      say({ type: 'accepted', accepted, durable: accepted - unwrittenFrames, compactions })
      await new Promise((resolve) => setTimeout(resolve, pauseMs(compactions)))
    }
  })
}
