/**
 * A server attached to a unit, in a child process that triggers recoverable traps and real crashes
 * on request. It replies with the exception that it caught.
 *
 * Arguments: own port, peer port, the unit's socket path.
 */

import { runInThisContext } from 'node:vm'
import { Worker } from 'node:worker_threads'
import { openHeartbeat } from '#lib/native/heartbeat.js'
import { heartbeatOptions, presenceOf } from './heartbeat-options.js'

export type Fault =
  'unreachable' | 'out-of-bounds' | 'out-of-bounds-in-worker' | 'overflow' | 'abort'

// (module (func (export "f") unreachable))
const unreachable = [
  ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, 1, 4, 1, 0x60, 0, 0, 3, 2, 1, 0],
  ...[7, 5, 1, 1, 0x66, 0, 0, 10, 5, 1, 3, 0, 0, 0x0b],
]
// (module (memory 1) (func (export "f") (param i32) (result i32) (i32.load (local.get 0)))). The
// address is known only at run time, so V8 detects the overrun through its SIGSEGV handler.
const load = [
  ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0, 1, 6, 1, 0x60, 1, 0x7f, 1, 0x7f, 3, 2, 1, 0],
  ...[5, 3, 1, 0, 1, 7, 5, 1, 1, 0x66, 0, 0, 10, 9, 1, 7, 0, 0x20, 0, 0x28, 2, 0, 0x0b],
]

// Source text, because a worker runs it too and the type definitions lack WebAssembly.
const runText = `(code) => {
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(Uint8Array.from(code)))
  exports.f(0x7fff0000)
}`
const run: (code: readonly number[]) => void = runInThisContext(runText)

const inWorker = `
const { parentPort, workerData } = require('node:worker_threads')
try { (${runText})(workerData) } catch (error) { parentPort.postMessage(String(error)) }`

function deeper(depth: number): number {
  return 1 + deeper(depth + 1)
}

async function trigger(fault: Fault): Promise<string> {
  try {
    if (fault === 'unreachable') run(unreachable)
    if (fault === 'out-of-bounds') run(load)
    // With a large --stack-size, V8 lets the stack grow until the process faults.
    if (fault === 'overflow') deeper(0)
    if (fault === 'abort') process.abort()
  } catch (error) {
    return String(error)
  }
  if (fault !== 'out-of-bounds-in-worker') return 'nothing was thrown'
  const worker = new Worker(inWorker, { eval: true, workerData: load })
  return new Promise((resolve) => worker.once('message', resolve))
}

const [ownPort = '', peerPort = '', unit = ''] = process.argv.slice(2)
const options = heartbeatOptions('b', Number(ownPort), Number(peerPort), { unit })
const heartbeat = openHeartbeat(options, () => undefined)
heartbeat.announce(presenceOf(1001, 'primary'))

process.on('message', async (fault: Fault) => process.send?.(await trigger(fault)))
process.on('disconnect', () => {
  // This reference keeps the handle alive. Its collection would look like the server's exit.
  heartbeat.close()
  process.exit(0)
})
process.send?.('ready')
