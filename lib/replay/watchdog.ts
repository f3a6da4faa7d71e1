/**
 * A thread beside the program of a run, which may stand in an endless loop: there it hears neither
 * a question nor that its parent is gone.
 *
 * Whoever has started the run sends a byte here and is told where the run is. When nobody is left
 * who could ask, the process ends, wherever it stands.
 */

import { Socket } from 'node:net'
import { workerData } from 'node:worker_threads'
import { lookoutFd } from './messages.js'
import { Progress } from './progress.js'

const whereabouts = new Progress(workerData)
const parent = new Socket({ fd: lookoutFd })
parent.on('data', () => parent.write(JSON.stringify(whereabouts.glimpse)))
// It may show as an error first that nobody is there.
parent.on('error', () => {})
parent.on('close', () => process.kill(process.pid, 'SIGKILL'))
