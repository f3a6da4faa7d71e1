/** Runs the tools that the build and lint scripts call. */
import { spawnSync } from 'node:child_process'
import { delimiter, join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The repository root. */
export const root = fileURLToPath(new URL('..', import.meta.url))

/**
 * Runs a command in the repository root and returns its standard output.
 * Throws, with everything it printed, if it fails.
 *
 * @param {string} command
 * @param {readonly string[]} args
 * @param {NodeJS.ProcessEnv} env Added to the environment.
 * @returns {string}
 */
export function run(command, args, env = {}) {
  const PATH = [join(root, 'node_modules/.bin'), process.env['PATH']].join(delimiter)
  const { error, status, signal, stdout, stderr } = spawnSync(command, args, {
    cwd: root,
    env: { ...process.env, PATH, ...env },
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  })
  if (error) throw new Error(`cannot run ${command}: ${error.message}; see CONTRIBUTING.md`)
  if (status === 0) return stdout
  throw new Error(`${stdout}${stderr}${command} failed with ${signal ?? `exit code ${status}`}`)
}

/**
 * Runs a script's body, and reports a failure without a stack trace.
 *
 * @param {() => unknown} body
 * @returns {Promise<void>}
 */
export async function main(body) {
  try {
    await body()
  } catch (error) {
    console.error(error instanceof Error ? error.message : error)
    process.exitCode = 1
  }
}
