/** Keeps a link's thread busy. A process then exits with 7, and a worker reports to its parent. */

import { parentPort } from 'node:worker_threads'
import { delegationAt, frames, linked } from './link-pair.js'

const { a, b } = await linked({ teardown() {} })
let last = 0
const send = () => a.link.write(frames(...Array.from({ length: 1_000 }, () => ++last)))
b.link.acknowledger.delegate(delegationAt(0))
a.onPacket = () => {
  send()
  if (last < 5_000) return
  if (parentPort) parentPort.postMessage('busy')
  else process.exit(7)
}
send()
