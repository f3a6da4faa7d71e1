/** For `--import`: repeats the first SIGTERM once the process has taken it, as a launcher does. */

process.once('SIGTERM', () => queueMicrotask(() => process.kill(process.pid, 'SIGTERM')))
