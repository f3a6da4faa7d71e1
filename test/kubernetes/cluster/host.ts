/**
 * Moves a test into network, mount and PID namespaces of its own, with a user's project. Nothing in
 * there can reach another host, and every process ends with the test.
 */

import { execFile, spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { eventually } from '../../support/timing.js'

/** `.ci/install-tools full` installs these. */
export const tools = '/opt/hotpair-kubernetes/bin'
export const imageNode = '/opt/hotpair-node26'

/** Holds `project`, with hotpair installed. Set only inside the namespaces. */
const scratch = process.env['HOTPAIR_TEST_SCRATCH']

/** Runs a file of tests in the namespaces, and exits with its result. */
export async function runInNamespaces(tests: URL): Promise<void> {
  if (process.getuid?.() !== 0 || ![tools, imageNode].every(fs.existsSync)) {
    const { default: t } = await import('tap')
    return void t.pass('containers', { skip: 'needs root and .ci/install-tools full' })
  }
  const { Project, pack } = await import('../../package/consumer.js')
  const outer = new Project()
  const project = new Project()
  fs.symlinkSync(project.folder, outer.path('project'))
  await project.run('npm', 'install', (await pack()).tarball, 'zod')
  const flags = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
  const env = {
    ...outer.env,
    PATH: `${outer.path('bin')}:${outer.env.PATH}:${tools}`,
    HOTPAIR_TEST_SCRATCH: outer.folder,
    KUBECONFIG: outer.path('kubeconfig'),
    KUBECACHEDIR: outer.path('cache'),
    REGISTRY: 'registry.example',
    npm_config_offline: 'true',
  }
  // The shell stays process 1, to reap orphans.
  const script = 'mount -t tmpfs none /run; ip link set lo up; "$@"; exit'
  const command = ['sh', '-ec', script, 'sh', process.execPath, fileURLToPath(tests)]
  const { status } = spawnSync('unshare', [...flags, ...command], { env, stdio: 'inherit' })
  process.exit(status ?? 1)
}

/** A path below the scratch folder. */
export const path = (...names: string[]) => join(scratch, ...names)

/** Runs a script in the project, until a command fails. Resolves with its standard output. */
export async function sh(script: string): Promise<string> {
  const options = { cwd: path('project'), timeout: 300_000 }
  return (await promisify(execFile)('bash', ['--norc', '-euc', script], options)).stdout
}

export const quote = (word: unknown) => `'${String(word).replaceAll("'", `'\\''`)}'`

/** Polls until `condition` gives a truthy value. An error counts as false. */
export const until = (what: string, condition: () => unknown) =>
  eventually(condition, what, { retryErrors: true, intervalMs: 200, timeoutMs: 180_000 })
