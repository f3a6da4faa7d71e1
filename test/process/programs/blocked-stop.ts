/** For `--import`: blocks the event loop for good after the first SIGTERM. */

const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
process.once('SIGTERM', () => queueMicrotask(block))
