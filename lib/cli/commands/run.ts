/**
 * `hotpair run`: opens a member with the application from a module, or all of a host's members of a
 * partitions file. On shutdown a standby takes over before this process exits.
 */

import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { requireServerPlatform } from '../../native/load.js'
import { checkMember, serveChecks } from '../../operator/probes.js'
import { type HostOptions, Supervisor } from '../../partitions/supervisor.js'
import { loadAppModule } from '../../service/app-module.js'
import { exitWithUsage, parseFlags, parseOrExit } from '../args.js'
import { readSettings } from '../config-file.js'
import { exitAfterClose } from '../exit.js'
import { checkMemberFile } from '../member-config.js'
import { ignoreOutputErrors, print, printError, printJson, printWarning } from '../output.js'
import { checkPartitionsFile, hostNameOf, isPartitionsFile } from '../partitions-file.js'
import { RunningMember, type RunOptions } from '../running-member.js'
import { beforeSecondSignal, onStop, stopSignal } from '../signals.js'

/** `config` is the path of the partitions file. */
type HostFlags = HostOptions & { readonly config: string }

const usage = `usage: hotpair run MODULE --config FILE [--member ID | --host NAME] [--quiet] [--json]

Run a member with the service that MODULE exports, or with its export \`app\`. MODULE may also
export \`appVersion\`, \`messageId\` for MQTT, and \`feed(member, { signal, server, partition })\`,
which is called once to connect other inputs.

The command prints the limits of the configuration, the URL of the status page, and one line per
event. SIGTERM or SIGINT shuts it down cleanly; a primary hands over to its standby first.

If FILE has "partitions", run all members of this host. SIGHUP then applies a changed placement.

options:
  --config FILE  The member's settings, as 'hotpair init' writes them: the options of openMember
                 as JSON with comments, plus "secretFile", "service", "operator", "notify", and
                 "nats" or "mqtt"
  --member ID    Overrides "member": a, b, 0, 1, or a pod name that ends in -0 or -1
  --host NAME    This host's name in a partitions file (default: the system's host name)
  --quiet        Print only fatal errors and warnings
  --json         Print each line as JSON

examples:
  hotpair run counter.mjs --config a.jsonc
  hotpair run counter.mjs --config pair.jsonc --member b
  hotpair run counter.mjs --config partitions.jsonc --host h1

exit codes:
  0  stopped by SIGTERM or SIGINT
  1  the member could not start or stopped on its own, feed threw, or a member with "storage"
     stopped with input that neither its disk nor its peer has
  2  invalid arguments, settings or module`

export async function runCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  try {
    // Otherwise each worker would fail, and be restarted.
    if ('host' in options) requireServerPlatform('a host of partitions')
    await exitAfterClose(await ('host' in options ? runHost(options) : runMember(options)))
  } catch (error) {
    if (error instanceof ConfigError) exitWithUsage(error.message, usage)
    const isPartitions = 'host' in options && isPairError(error)
    printError(reasonOf(error) + (isPartitions ? ` (${error.code})` : ''))
    process.exit(1)
  }
}

/** Resolves with the exit code. */
async function runMember(options: RunOptions): Promise<number> {
  const { settings, isQuiet, isJson } = options
  let running: RunningMember | undefined
  ignoreOutputErrors()
  if (settings.probes) {
    const { url } = await serveChecks(settings.probes, (path) => checkMember(path, running?.member))
    if (!isQuiet && isJson) printJson({ type: 'probes', url })
    else if (!isQuiet) print(`probes: ${url}`)
  }
  const stopped = new Promise<undefined>((resolve) => onStop(() => resolve(undefined)))
  // An import cannot be aborted.
  const module = stopSignal.aborted
    ? undefined
    : await Promise.race([loadAppModule(options.path), stopped])
  running = module && (await RunningMember.open(module, options, stopSignal))
  if (running === undefined) return 0
  const code = await Promise.race([stopped.then(() => 0), running.failed.then(() => 1)])
  await running.close()
  return running.hasLostInput ? 1 : code
}

/** Resolves with the exit code. */
function runHost({ config, ...options }: HostFlags): Promise<number> {
  const { host, isQuiet, isJson } = options
  ignoreOutputErrors()
  // A spare host has nothing else to keep it running.
  const keepAlive = setInterval(() => {}, 2 ** 30)
  const supervisor = new Supervisor(options, {
    workerProgram: new URL('../partitions-worker.js', import.meta.url),
    reload: () => readSettings(config, checkPartitionsFile),
    warn: printWarning,
    placed(members, pids) {
      if (isQuiet) return
      if (isJson) return printJson({ type: 'placement', host, members, pids })
      const names = members.join(' ') || 'no member'
      print(`${host} runs ${names}; worker pids: ${pids.join(' ') || 'none'}`)
    },
  })
  beforeSecondSignal(() => supervisor.killWorkers())
  return supervisor.run(stopSignal).finally(() => clearInterval(keepAlive))
}

function parseOptions(args: readonly string[]): RunOptions | HostFlags | 'help' {
  const { values, positionals } = parseFlags(args, {
    config: { type: 'string' },
    member: { type: 'string' },
    host: { type: 'string' },
    quiet: { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  const [path, ...others] = positionals
  if (path === undefined || others.length > 0) {
    throw new ConfigError('module', `expected one module, got ${positionals.length}`)
  }
  const { config, host, member } = values
  if (config === undefined) throw new ConfigError('--config', 'missing --config FILE')
  const common = { path, isQuiet: values.quiet, isJson: values.json }
  return readSettings(config, (given, warn) => {
    if (isPartitionsFile(given)) {
      const file = checkPartitionsFile(given, warn, member)
      return { ...common, config, file, host: hostNameOf(file.layout, host) }
    }
    if (host !== undefined) throw new ConfigError('--host', '--host needs a file with "partitions"')
    const settings = checkMemberFile(given, warn, member)
    if (settings.config.hasRawSecret) {
      printWarning(
        'secretFile has a byte order mark, UTF-16 or extra white space, so its raw form is ' +
          'accepted as a second secret; save it as plain UTF-8 once no member or witness ' +
          'runs 0.1.0',
      )
    }
    return { ...common, settings }
  })
}
