/**
 * The test oracle: runs the same application in a plain loop, without faults.
 *
 * The sink must receive exactly these outputs, with the same numbers and bytes. The oracle shares
 * only the application with the pair. It uses no hotpair code, clock or network.
 */

import { statistics } from '../statistics.js'

/** The data of all outputs, in order. Output number n is at index n - 1. */
export function expectedOutputs(records: readonly string[]): string[] {
  return [...outputsOf(records)]
}

/** Like `expectedOutputs`, but lazy, for streams too long to keep in memory. */
export function* outputsOf(records: Iterable<string>): Generator<string> {
  let outputs: string[] = []
  const state = statistics.init()
  const unsupported = () => {
    throw new Error('the oracle does not support random numbers or timers')
  }
  const send = (data: Uint8Array) => void outputs.push(Buffer.from(data).toString('utf8'))
  let frameNo = 0
  for (const record of records) {
    frameNo++
    const call = { frameNo, now: 0 }
    const id = { source: 'oracle', seq: frameNo, timer: undefined }
    const frame = { ...call, ...id, data: Buffer.from(record) }
    const unused = {
      random: unsupported,
      uuid: unsupported,
      setTimer: unsupported,
      clearTimer: unsupported,
    }
    statistics.process(state, frame, { ...call, ...unused, send })
    yield* outputs
    outputs = []
  }
}
