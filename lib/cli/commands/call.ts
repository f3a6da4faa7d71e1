/** `hotpair call`, `hotpair query` and `hotpair watch`: clients of a service. */

import { once } from 'node:events'
import { CallError, ConfigError, isPairError, type PairError, reasonOf } from '../../api/errors.js'
import type { Client } from '../../api/service.js'
import { maxNameLength } from '../../calls/messages.js'
import { bareMessage } from '../../client/options.js'
import { checkString } from '../../config/check.js'
import { parseJson, toJson } from '../../service/http/json.js'
import { printable } from '../../util/printable.js'
import { exitWithUsage, integerFlag, parseFlags, parseOrExit } from '../args.js'
import { connectTo } from '../call/connect.js'
import { findTarget, type Target } from '../call/target.js'
import { print, printError } from '../output.js'
import { queryFlags, unreachableExitCode } from '../query.js'
import { onStop, stopCleanly } from '../signals.js'

const clientUsage = `\
  --url URL              A member's service.listen (host:port), or the URL of its service.http.
                         Repeat it to name both members (default: HOTPAIR_SERVICE_URL, then
                         127.0.0.1:7500 and 127.0.0.1:7501)
  --config FILE          Read a member's address, token and certificate from its settings file.
                         Repeat it to name both members; a file that names no member gives both
  --partition N          The pair to use if FILE is a partitions file
  --partition-key KEY    Use the partition that owns KEY
  --token-file FILE      Read the service's token from FILE (default: HOTPAIR_SERVICE_TOKEN_FILE,
                         then HOTPAIR_SERVICE_TOKEN)
  --ca FILE              Trust only these certificate authorities; implies TLS for host:port
  --timeout MS           Time to connect, and again for the first answer (default: 10000)`

const otherExitCodes = `\
  2  invalid arguments
  3  no member is reachable or accepts the client`

const callUsage = `usage: hotpair call NAME [JSON] [OPTION...]

Run a command of a service once, and print its result in JSON. If JSON is -, the argument is read
from standard input.

options:
${clientUsage}
  --idempotency-key KEY  A repeated call with this key gets the first one's result
  --json                 Print one line of JSON: { "result" } or { "error" }

examples:
  hotpair call add '{"amount":5}' --config a.jsonc
  hotpair call book - --idempotency-key order-17 < order.json

exit codes:
  0  the command succeeded
  1  it failed, or its outcome is unknown
${otherExitCodes}`

const queryUsage = `usage: hotpair query NAME [JSON] [OPTION...]

Run a query of a service, and print its result in JSON. If JSON is -, the argument is read from
standard input.

options:
${clientUsage}
  --json                 Print one line of JSON: { "result" } or { "error" }

example:
  hotpair query count --url http://127.0.0.1:7502

exit codes:
  0  the query succeeded
  1  it failed
${otherExitCodes}`

const watchUsage = `usage: hotpair watch TOPIC [OPTION...]

Print the events of a service's topic until interrupted. Name both members to continue through a
failover, without a gap or repeat.

options:
${clientUsage}
  --query NAME           First print this query's result, and again if events were lost
  --args JSON            The query's argument, or - to read it from standard input
  --json                 Print lines of JSON: { "state" }, { "event" } or { "error" }

example:
  hotpair watch added --query count --config a.jsonc --config b.jsonc

exit codes:
  0  interrupted, or the output was closed
  1  the watch was refused, or events were lost
${otherExitCodes}`

const text = { type: 'string' } as const
const flags = { ...queryFlags, 'partition-key': text, ca: text, timeout: text }
const timeoutBounds = { default: 10_000, min: 1, max: 86_400_000 }
/** The largest `limits.inputBytes`. */
const maxInputBytes = 2 ** 26

interface Job {
  /** An earlier call with the same idempotency key may have run. */
  readonly isKeyed?: boolean
  readonly target: Target
  readonly timeoutMs: number
  readonly isJson: boolean
  /** The argument as it was typed. */
  readonly json: string | undefined
  /** An interruption is its normal end. */
  readonly isEndless?: boolean
  run(client: Client, args: unknown, signal: AbortSignal): Promise<void>
}

export function callCommand(args: readonly string[]): Promise<void> {
  return execute(callUsage, () => {
    const { values, positionals } = parseFlags(args, { ...flags, 'idempotency-key': text })
    if (values.help) return 'help'
    const { name, json } = parseCall(positionals)
    const idempotencyKey = optionalName('--idempotency-key', values['idempotency-key'])
    const run: Job['run'] = async (client, args, signal) =>
      printResult(await client.call(name, args, { idempotencyKey, signal }), values.json)
    return { ...parseCommon(values), json, run, isKeyed: idempotencyKey !== undefined }
  })
}

export function queryCommand(args: readonly string[]): Promise<void> {
  return execute(queryUsage, () => {
    const { values, positionals } = parseFlags(args, flags)
    if (values.help) return 'help'
    const { name, json } = parseCall(positionals)
    const run: Job['run'] = async (client, args, signal) =>
      printResult(await client.query(name, args, { signal }), values.json)
    return { ...parseCommon(values), json, run }
  })
}

export function watchCommand(args: readonly string[]): Promise<void> {
  return execute(watchUsage, () => {
    const { values, positionals } = parseFlags(args, { ...flags, query: text, args: text })
    if (values.help) return 'help'
    const topic = optionalName('TOPIC', positionals[0])
    if (topic === undefined || positionals.length > 1) {
      throw new ConfigError('TOPIC', `expected one topic, got ${positionals.length}`)
    }
    const query = optionalName('--query', values.query)
    if (query === undefined && values.args !== undefined) {
      throw new ConfigError('--args', '--args needs --query')
    }
    const run: Job['run'] = async (client, args, signal) => {
      const show = async (kind: 'state' | 'event', value: unknown) => {
        print(values.json ? `{"${kind}":${toJson(value)}}` : `${kind} ${toJson(value)}`)
        // The events for a slow reader wait in the pair's log, not in this process.
        if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain', { signal })
      }
      if (query === undefined) {
        for await (const event of client.subscribe(topic, { signal })) await show('event', event)
        return
      }
      for await (const item of client.watch(topic, { query, args, signal })) {
        await ('state' in item ? show('state', item.state) : show('event', item.event))
      }
    }
    return { ...parseCommon(values), json: values.args, isEndless: true, run }
  })
}

function parseCall([first, json, ...others]: readonly string[]) {
  const name = optionalName('NAME', first)
  if (name === undefined) throw new ConfigError('NAME', 'missing NAME')
  if (others.length === 0) return { name, json }
  throw new ConfigError('JSON', 'expected one argument after NAME; put the JSON in single quotes')
}

function optionalName(key: string, given: string | undefined): string | undefined {
  return given === undefined ? undefined : checkString(key, given, 1, maxNameLength)
}

function parseCommon(values: ReturnType<typeof parseFlags<typeof flags>>['values']) {
  const timeoutMs = integerFlag('--timeout', values.timeout, timeoutBounds)
  return { target: findTarget(values, process.env), timeoutMs, isJson: values.json }
}

async function execute(usage: string, parse: () => Job | 'help'): Promise<void> {
  const job = parseOrExit(parse, usage)
  if (job === 'help') return console.log(usage)
  const args = await readArguments(job.json).catch((error: unknown) =>
    exitWithUsage(`the arguments ${reasonOf(error)}`, usage),
  )
  const signal = interruption()
  let client: Client | undefined
  try {
    client = await connectTo(job.target, { timeoutMs: job.timeoutMs, signal })
    await job.run(client, args, signal)
  } catch (error) {
    if (job.isEndless && signal.aborted) return
    if (error instanceof ConfigError) exitWithUsage(error.message, usage)
    if (!isPairError(error)) throw error
    const isUnknown = job.isKeyed && client === undefined
    printFailure(isUnknown ? new CallError(error.code, 'unknown', bareMessage(error)) : error, job)
    process.exitCode = client === undefined ? unreachableExitCode : 1
  } finally {
    await client?.close()
    // Output that nobody reads would keep the process alive.
    if (signal.aborted) process.exit()
  }
}

/** Rejects with an Error that continues "the arguments …". */
async function readArguments(json: string | undefined): Promise<unknown> {
  if (json === undefined) return undefined
  if (json !== '-') return parseJson(json)
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of process.stdin) {
    bytes += chunk.length
    if (bytes > maxInputBytes) throw new Error(`have more than ${maxInputBytes} bytes`)
    chunks.push(chunk)
  }
  return parseJson(Buffer.concat(chunks))
}

/** Aborts at SIGINT or SIGTERM, so that a call reports its outcome, and when the output fails. */
function interruption(): AbortSignal {
  const controller = new AbortController()
  const abort = () =>
    controller.abort(new CallError('ERR_HOTPAIR_ABORTED', 'not-executed', 'interrupted'))
  stopCleanly()
  onStop(abort)
  process.stdout.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE' && error.code !== 'ECONNRESET') {
      printError(`cannot write the answer: ${reasonOf(error)}`)
      process.exitCode = 1
    }
    abort()
  })
  return controller.signal
}

function printResult(result: unknown, isJson: boolean): void {
  print(isJson ? `{"result":${toJson(result)}}` : toJson(result))
}

function printFailure(error: PairError, { isJson, isEndless }: Job): void {
  const { code, message } = error
  const ofCall: Partial<CallError> = error instanceof CallError ? error : {}
  // Any other error of a call comes from connecting.
  const { outcome = isEndless ? undefined : 'not-executed', declared, data, issues } = ofCall
  const details = { code, outcome, declared, data, issues }
  if (isJson) return print(toJson({ error: { message, ...details } }))
  const lines = Object.entries(details)
    .filter(([, value]) => value !== undefined)
    .map(([key, value]) => `${key}: ${typeof value === 'string' ? value : toJson(value)}`)
  printError([message, ...lines].map(printable).join('\n'))
}
