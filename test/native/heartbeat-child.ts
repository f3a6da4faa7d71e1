/**
 * One member's heartbeat in a child process, for tests that kill, stop or end it. Prints a line at
 * each step.
 *
 * Arguments: member (`a` or `b`), own port, peer port, the step after which it ends, and how.
 */

import { setInterval } from 'node:timers'
import { Worker } from 'node:worker_threads'
import { openHeartbeat } from '#lib/native/heartbeat.js'
import { heartbeatOptions } from './heartbeat-options.js'

const [member = 'a', ownPort = '', peerPort = '', step = 'heard', ending = 'stay'] =
  process.argv.slice(2)

function end(): void {
  switch (ending) {
    case 'exit':
      process.exit(0)
      break
    case 'throw':
      throw new Error('thrown on purpose')
    case 'return':
      clearInterval(awake)
      break
  }
}

// The heartbeat itself keeps no process alive.
const awake = setInterval(() => {}, 1_000)

if (ending === 'terminate') {
  const argv = [member, ownPort, peerPort, step, 'stay']
  const worker = new Worker(new URL(import.meta.url), { argv, stdout: true })
  worker.stdout.on('data', async (text: Buffer) => {
    process.stdout.write(text)
    if (!text.toString().includes(`${step}\n`)) return
    await worker.terminate()
    clearInterval(awake)
  })
} else {
  const options = heartbeatOptions(member === 'a' ? 'a' : 'b', Number(ownPort), Number(peerPort))
  const heartbeat = openHeartbeat(options, () => {
    if (heartbeat.view().suspicion !== 'alive') return
    process.stdout.write('alive\n')
    if (step === 'heard') {
      process.stdout.write('heard\n')
      end()
    }
  })
  heartbeat.announce(new Uint8Array(128).fill(member.charCodeAt(0)))
  process.stdout.write('open\n')
  if (step === 'closed') {
    heartbeat.close()
    process.stdout.write('closed\n')
  }
  if (step !== 'heard') end()
}
