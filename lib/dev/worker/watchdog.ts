/**
 * The thread that ends a worker in an endless loop once `hotpair dev` has been killed. On Windows,
 * where the parent's ID stays, the system ends the worker.
 */

import { workerData as parentPid } from 'node:worker_threads'

const pollMs = 500
const unchanging = new Int32Array(new SharedArrayBuffer(4))

do Atomics.wait(unchanging, 0, 0, pollMs)
while (process.ppid === parentPid)
process.kill(process.pid, 'SIGKILL')
