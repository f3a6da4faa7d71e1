/** The flags with which Yarn's Plug'n'Play resolves imports. A path with spaces is quoted. */
const yarnFlags =
  /--(?:require|experimental-loader) (?:"[^"]*\.pnp\.c?js"|\S*\.pnp\.(?:c?js|loader\.mjs))/g

/**
 * The environment for a child process. It omits this process's Node.js flags, such as an inspector
 * or profiler, and the systemd variables through which only this process may report. Yarn's flags
 * stay, because the child would not find its dependencies without them.
 */
export function childEnvironment(): NodeJS.ProcessEnv {
  const { NODE_OPTIONS, NOTIFY_SOCKET, WATCHDOG_PID, WATCHDOG_USEC, ...rest } = process.env
  const kept = NODE_OPTIONS?.match(yarnFlags)
  return kept ? { ...rest, NODE_OPTIONS: kept.join(' ') } : rest
}
