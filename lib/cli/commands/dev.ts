/** `hotpair dev`: its options, its output, and the commands that are typed into its terminal. */

import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { asPairError, ConfigError, PairError } from '../../api/errors.js'
import { Forwarder } from '../../dev/forwarder.js'
import type { LogEntry } from '../../dev/page/view.js'
import { Reloader } from '../../dev/reloader.js'
import { serveDev } from '../../dev/server.js'
import { lockState, stateFileOf } from '../../dev/state-folder.js'
import { sendTypedCall } from '../../dev/typed-call.js'
import { requireNode } from '../../native/load.js'
import { attempt } from '../../util/attempt.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import { ignoreOutputErrors, print, printError, printJson } from '../output.js'
import { onStop } from '../signals.js'

const typedCommands =
  'call NAME [JSON], query NAME [JSON], publish TOPIC [DATA], state, kill, switchover, reload or reset'

const usage = `usage: hotpair dev MODULE [--port N] [--reset] [--auth] [--inspect] [--json [--calls]]

Run the service that MODULE exports as a pair for development, on loopback and without settings.
It reloads when you save a file, and keeps its state in the folder .hotpair beside MODULE. Its page
shows the state, makes calls and kills the primary. In the terminal, enter
${typedCommands}.
The JSON may have bigints and dates, as 123n and Date("2027-01-31").
'publish' gives onMessage a message. Without \`deliver\`, the outputs of ctx.send are printed.

options:
  --port N   The port for the page, HTTP and hotpair/client; 0 picks a free one (default: 7500)
  --reset    Discard the kept state
  --auth     Call the module's exports \`authenticate\` and \`canWatch\`. Without it, a token names
             its caller
  --inspect  Accept a debugger on 127.0.0.1:9229
  --json     Print each line as JSON
  --calls    With --json, also print a line for each call

examples:
  hotpair dev seats.mjs
  hotpair dev src/shop.ts --port 8080 --reset

exit codes:
  0  stopped by SIGTERM, SIGINT or SIGHUP
  1  the port or the state's folder cannot be used
  2  invalid arguments`

interface Line extends Omit<LogEntry, 'type'> {
  readonly type: LogEntry['type'] | 'result'
  readonly url?: string
}

export async function devCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const log = (line: Line): void => {
    if (!options.isJson) printLine(line)
    else if (line.type !== 'call' || options.logsCalls) printJson(line)
  }
  const logError = (error: unknown) => {
    const { code, message } = asPairError(error, 'ERR_HOTPAIR_DEV')
    log({ type: 'error', code, message })
  }
  ignoreOutputErrors()
  // npx passes the terminal's signal on, so a second one must not prevent the last save.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => {})
  try {
    requireNode('hotpair dev')
    process.on('exit', lockState(options.stateFile))
    const forwarder = new Forwarder()
    const reloader = new Reloader(options, forwarder, log)
    process.on('exit', () => reloader.abort())
    const url = `http://127.0.0.1:${await serveDev(options.port, { forwarder, reloader })}`
    log({ type: 'listening', url, message: `page and endpoint: ${url}\nenter ${typedCommands}` })
    let work = options.isReset ? reloader.reset() : reloader.reload()
    const lines = createInterface({ input: process.stdin }).on('error', () => {})
    lines.on('line', (line) => {
      const run = async () => {
        const message = await runTyped(line, { reloader, url })
        if (typeof message === 'string') log({ type: 'result', message })
      }
      // A script's lines run in order, but a person may want to kill the primary during a call.
      work = (process.stdin.isTTY ? run() : work.then(run)).catch(logError)
    })
    await new Promise<void>((stop) => {
      onStop(() => stop())
      // The terminal was closed. Windows sends this too.
      process.on('SIGHUP', () => stop())
    })
    await reloader.close()
    process.exit(0)
  } catch (error) {
    logError(error)
    process.exit(1)
  }
}

function printLine({ type, code, message, values }: Line): void {
  if (type === 'error') printError(code ? `${code}: ${message}` : message)
  else print(...message.split('\n'), ...(values ? [`  ${values}`] : []))
}

/** Resolves with a string if there is something to print. */
async function runTyped(
  line: string,
  { reloader, url }: { readonly reloader: Reloader; readonly url: string },
): Promise<unknown> {
  const [, word = '', name = '', args = ''] = /^(\S*)\s*(\S*)\s*(.*)$/s.exec(line.trim()) ?? []
  const path = `${url}/${word === 'call' ? 'commands' : 'queries'}/${encodeURIComponent(name)}`
  // People quote JSON as they would for a shell.
  const unquoted = args.replace(/^'(.*)'$/, '$1')
  if ((word === 'call' || word === 'query') && name) return post(path, unquoted)
  if (word === 'publish' && name) return reloader.publish(name, Buffer.from(unquoted))
  switch (line.trim()) {
    case '':
      return undefined
    case 'state':
      return (await reloader.status()).pair?.state ?? 'no version is running'
    case 'k':
    case 'kill':
      return reloader.replacePrimary('kill')
    case 's':
    case 'switchover':
      return reloader.replacePrimary('switchover')
    case 'reload':
      return reloader.reload()
    case 'reset':
      return reloader.reset()
    default:
      return `enter ${typedCommands}; Ctrl-C stops`
  }
}

async function post(url: string, args: string): Promise<string> {
  const { result, code, detail } = JSON.parse((await sendTypedCall({ url, args })).text)
  if (code !== undefined) throw new PairError(code, detail)
  return JSON.stringify(result)
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    port: { type: 'string' },
    reset: { type: 'boolean', default: false },
    auth: { type: 'boolean', default: false },
    calls: { type: 'boolean', default: false },
    inspect: { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  const [module, ...others] = positionals
  if (module === undefined || others.length > 0)
    throw new ConfigError('module', `expected one module, got ${positionals.length}`)
  const port = integerFlag('--port', values.port, { default: 7500, min: 0, max: 65_535 })
  if (!attempt(() => statSync(module).isFile()))
    throw new ConfigError('module', `there is no file ${module}`)
  const { reset: isReset, auth: usesAuth, inspect: isInspected, json: isJson } = values
  const stateFile = stateFileOf(resolve(module))
  return {
    module,
    stateFile,
    port,
    isReset,
    usesAuth,
    isInspected,
    isJson,
    logsCalls: values.calls,
  }
}
