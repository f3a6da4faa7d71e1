/**
 * Both members in one process, where the callback of `a` throws once. Prints `caught <message>` for
 * the uncaught exception, and `notified` when `b` is notified afterwards. It is a separate process
 * because the test runner would catch the exception.
 */

import { openHeartbeat } from '#lib/native/heartbeat.js'
import { freePort } from '../free-port.js'
import { heartbeatOptions } from './heartbeat-options.js'

const [portA, portB] = [await freePort(), await freePort()]
const awake = setInterval(() => {}, 1_000)
let hasThrown = false

process.on('uncaughtException', (error) => {
  process.stdout.write(`caught ${error.message}\n`)
  // A change of which `b` must still be notified.
  a.announce(new Uint8Array(128).fill(3))
})
const a = openHeartbeat(heartbeatOptions('a', portA, portB), () => {
  if (hasThrown) return
  hasThrown = true
  throw new Error('thrown by the callback')
})
const b = openHeartbeat(heartbeatOptions('b', portB, portA), () => {
  if (b.view().presence[0] !== 3) return
  process.stdout.write('notified\n')
  clearInterval(awake)
  a.close()
  b.close()
})
a.announce(new Uint8Array(128).fill(1))
b.announce(new Uint8Array(128).fill(2))
