/**
 * The two loads that every subject of `commit` and `throughput` is put under, alike: one message
 * after the other, and many at once.
 *
 * A subject is one function: it takes a message and calls back when that is safe at the other end.
 * A value is the time of one message, in microseconds.
 */

import { defaultEntries } from '../support/orders.js'

/** What a key-value store is given. */
export const value: string = Buffer.alloc(256, 'p').toString()
let writes = 0
export const nextKey = (): string => `order:${writes++ % defaultEntries}`

/** Sends one message; the promise resolves when the other end has it. */
export type Send = (data: Uint8Array) => Promise<unknown>

/** Sends `count` messages, each when the one before is done: the time of each. */
export async function pingPong(send: Send, count: number, bytes: number): Promise<Float64Array> {
  const data = Buffer.alloc(bytes, 'p')
  const took = new Float64Array(count)
  for (let index = 0; index < count; index++) {
    const began = performance.now()
    await send(data)
    took[index] = (performance.now() - began) * 1000
  }
  return took
}

/** Sends `count` messages, `depth` of them unanswered at a time: messages a second. */
export function pipeline(
  send: Send,
  count: number,
  { bytes, depth }: { readonly bytes: number; readonly depth: number },
): Promise<number> {
  const data = Buffer.alloc(bytes, 'p')
  return new Promise((resolve, reject) => {
    const began = performance.now()
    let begun = 0
    let done = 0
    const next = () => {
      begun++
      send(data).then(onDone, reject)
    }
    const onDone = () => {
      done++
      if (begun < count) next()
      else if (done === count) resolve((count / (performance.now() - began)) * 1000)
    }
    while (begun < Math.min(depth, count)) next()
  })
}

/**
 * Calls at a fixed rate, whether or not earlier calls are answered. The result stops that, and
 * resolves with the longest call in milliseconds. `call` gets the time at which it was due.
 */
export function steadily(
  call: (dueAt: number) => Promise<unknown>,
  perSecond: number,
): () => Promise<number> {
  const began = performance.now()
  let [count, longest] = [0, 0]
  let last: Promise<unknown> | undefined
  const timer = setInterval(() => {
    const now = performance.now()
    for (; count < ((now - began) * perSecond) / 1_000; count++) {
      last = call(began + (1_000 * count) / perSecond).then(() => {
        longest = Math.max(longest, performance.now() - now)
      })
    }
  }, 1)
  return async () => {
    clearInterval(timer)
    await last
    return longest
  }
}

/** What each subject's process is asked to do. */
export interface Block {
  readonly count: number
  readonly bytes: number
  readonly depth: number
}
