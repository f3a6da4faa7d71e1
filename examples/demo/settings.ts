/** Parses and validates the demo's command line. */

import { parseArgs } from 'node:util'
import { type FaultName, faultsFor, optionalFaults } from './injectors.js'

export interface Settings {
  readonly input: string | undefined
  /** Records per second. */
  readonly rate: number
  readonly faults: readonly FaultName[]
  /** Whether each member's unit runs inside it or as a separate process. */
  readonly unit: 'embedded' | 'process'
  readonly heartbeatMs: number | undefined
  readonly windowMs: number | undefined
  readonly hangAfterMs: number | undefined
  readonly seed: number
  readonly short: boolean
  readonly runs: number
  readonly json: boolean
  /** Serve the status pages until Ctrl-C. */
  readonly serve: boolean
}

export const usage = `Usage: npm run demo -- [options]

Streams records through a pair of processes, injects faults, and checks that the output is the
same as that of a single process without faults.

  --input FILE       records to replay: a JSON array or NDJSON (default: 200,000 flights)
  --rate N           records per second, 1 to 100,000 (default 5000)
  --faults LIST      comma-separated faults to inject, or none (default: all but three):
                       kill, restart, stop, block, poison, switchover,
                       kill-standby, stop-standby, block-standby
                     and, only if you name them:
                       upgrade, and with storage on disk: power-cut, shutdown
                     and, only with --unit process:
                       server-kill, server-hang, unit-kill, both-kill
  --unit WHERE       where each member's heartbeat sender and failure detector runs:
                     embedded (default), or process for a separate process
  --heartbeat MS     heartbeat interval, 1 to 10,000 (default 100)
  --window MS        silence after which the peer is unreachable, at least 3 heartbeats
                     (default: 5 heartbeats)
  --hang-after MS    time after which a blocked event loop counts as hung, 50 to 10,000 and
                     at least the window (default: 500, or the window if that is longer)
  --seed N           seed for the fault schedule; even seeds use TLS (default: from the clock)
  --short            replay only the first 7 seconds, with faults in quick succession
  --runs N           number of runs, with consecutive seeds, 1 to 10,000 (default 1)
  --serve            serve the members' status pages until Ctrl-C, so that you can kill a member
                     and watch; ends after 4 hours or 7.2 million records
                     (changes the defaults to --rate 500 --faults none)
  --json             also print the result as one line of JSON, last
  --help             show this help`

/** Returns undefined for `--help`, and throws for an invalid option. `now` is the default seed. */
export function parseSettings(args: readonly string[], now: number): Settings | undefined {
  const { values } = parseArgs({
    args: [...args],
    strict: true,
    options: {
      input: { type: 'string' },
      rate: { type: 'string' },
      faults: { type: 'string' },
      unit: { type: 'string', default: 'embedded' },
      heartbeat: { type: 'string' },
      window: { type: 'string' },
      'hang-after': { type: 'string' },
      seed: { type: 'string', default: String(now % 2 ** 31) },
      short: { type: 'boolean', default: false },
      runs: { type: 'string', default: '1' },
      json: { type: 'boolean', default: false },
      serve: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help) return undefined
  const heartbeatMs = optionalInteger('heartbeat', values.heartbeat, 1, 10_000)
  const windowMs = optionalInteger('window', values.window, 3, 600_000)
  if ((windowMs ?? 5 * (heartbeatMs ?? 100)) < 3 * (heartbeatMs ?? 100)) {
    throw new Error(`--window ${windowMs} is less than 3 heartbeats of ${heartbeatMs ?? 100} ms`)
  }
  const { unit, serve } = values
  if (serve && (values.short || values.runs !== '1')) {
    throw new Error('--serve runs until Ctrl-C and cannot be combined with --short or --runs')
  }
  if (unit !== 'embedded' && unit !== 'process') {
    throw new Error(`--unit must be embedded or process, not ${unit}`)
  }
  return {
    input: values.input,
    rate: integer('rate', values.rate ?? (serve ? '500' : '5000'), 1, 100_000),
    faults: parseFaults(values.faults ?? (serve ? 'none' : undefined), unit),
    unit,
    heartbeatMs,
    windowMs,
    hangAfterMs: optionalInteger('hang-after', values['hang-after'], 50, 10_000),
    seed: integer('seed', values.seed, 0, 2 ** 32 - 1),
    short: values.short,
    runs: integer('runs', values.runs, 1, 10_000),
    json: values.json,
    serve,
  }
}

function parseFaults(list: string | undefined, unit: 'embedded' | 'process'): FaultName[] {
  if (list === undefined) return [...faultsFor(unit)]
  const known: readonly FaultName[] = [...faultsFor(unit), ...optionalFaults]
  if (list === 'none') return []
  return list.split(',').map((item) => {
    const fault = known.find((name) => name === item)
    if (fault === undefined) {
      throw new Error(`--faults with --unit ${unit} must be from ${known.join(', ')}; not ${item}`)
    }
    return fault
  })
}

function optionalInteger(name: string, text: string | undefined, min: number, max: number) {
  return text === undefined ? undefined : integer(name, text, min, max)
}

function integer(name: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (text !== '' && Number.isSafeInteger(value) && value >= min && value <= max) return value
  throw new Error(`--${name} must be a whole number from ${min} to ${max}, not ${text}`)
}
