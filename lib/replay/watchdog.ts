/**
 * The entry point of a run's watchdog thread, which stays responsive if the application loops
 * forever. It answers any data from the parent process with a progress sample, and kills its own
 * process when the parent is gone.
 */

import { Socket } from 'node:net'
import { workerData } from 'node:worker_threads'
import { watchdogFd } from './messages.js'
import { Progress } from './progress.js'

const progress = new Progress(workerData)
const parent = new Socket({ fd: watchdogFd })
parent.on('data', () => parent.write(JSON.stringify(progress.sample())))
// The parent's exit may first appear as an error; 'close' follows.
parent.on('error', () => {})
parent.on('close', () => process.kill(process.pid, 'SIGKILL'))
