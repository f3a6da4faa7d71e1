/**
 * The environment for a child process. It omits this process's Node.js flags, such as an inspector
 * or profiler, and the systemd variables through which only this process may report.
 */
export function childEnvironment(): NodeJS.ProcessEnv {
  const { NODE_OPTIONS, NOTIFY_SOCKET, WATCHDOG_PID, WATCHDOG_USEC, ...rest } = process.env
  return rest
}
