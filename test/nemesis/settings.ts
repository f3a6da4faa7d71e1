/** Parses and validates the nemesis's command line. */

import { parseArgs } from 'node:util'
import { whyNoArbiter } from './arbiters.js'
import { type NemesisFault, type NemesisSettings, nemesisFaults } from './run.js'
import type { SyncMode } from './service/cluster.js'
import { isDamage, isPartition, serviceFaults } from './service/faults.js'

export interface Settings extends NemesisSettings {
  readonly isStrict?: boolean
  readonly hasTables?: boolean
  readonly copies?: 2
  readonly cutsPower?: boolean
  readonly json: boolean
}

export const usage = `Usage: npm run nemesis -- [options]

Injects process and network faults into a running pair and checks its roles and outputs. With
--service, it runs a service with storage instead, and checks the clients' records.

  --minutes N      duration of the stream, 0.1 to 120 (default 1)
  --seed N         seed for the fault schedule (default: from the clock)
  --unit WHERE     embedded (default), or process to run each unit as a separate process
  --service        run a service with storage and real clients; requires an arbiter
  --strict         with --service, make it strict, so that queries bypass the log
  --tables         with --service, give it tables and nondeterministic handlers
  --copies         with --tables and a witness, set storage.copies: 2
  --power          with --service, a kill also drops unsynced data; needs root and loop devices
  --storage SYNC   the sync mode with --service: always (default) or interval
  --arbiter WHICH  none (default), witness (default with --service) or etcd
  --rate N         records or calls per second, 500 to 10,000 (default 2000; with --service 500)
  --hang-after MS  time after which a blocked event loop counts as hung, 500 to 10,000
                   (default: 500, or the window if that is longer); raise it on a busy machine
  --window MS      silence after which the peer is unreachable, 300 to 10,000 (default 500)
  --faults LIST    comma-separated faults (default: all that this machine and the options allow):
                   ${nemesisFaults('process', true, 'witness').join(', ')}
                   with --service (stop is SIGSTOP, close is SIGTERM, overlap combines the others):
                   ${serviceFaults(true).join(', ')}
  --json           print only the report and the JSON lines, without the timeline
  --help           show this help

Network faults need root, ip, nft, g++ and /dev/net/tun. Without them, only process faults run.
With --service, they also need openssl.`

/** The current time, and the reason why network faults are unavailable, if they are. */
export interface Machine {
  readonly clock: number
  readonly why: string | undefined
}

/** Returns undefined for `--help`, and throws for an invalid option. */
export function parseSettings(args: readonly string[], machine: Machine): Settings | undefined {
  const { values } = parseArgs({
    args: [...args],
    strict: true,
    options: {
      minutes: { type: 'string', default: '1' },
      seed: { type: 'string', default: String(machine.clock % 2 ** 31) },
      unit: { type: 'string', default: 'embedded' },
      service: { type: 'boolean', default: false },
      storage: { type: 'string' },
      strict: { type: 'boolean' },
      tables: { type: 'boolean' },
      copies: { type: 'boolean' },
      power: { type: 'boolean' },
      arbiter: { type: 'string' },
      rate: { type: 'string' },
      'hang-after': { type: 'string' },
      window: { type: 'string' },
      faults: { type: 'string' },
      json: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help) return undefined
  const { unit, service, arbiter = service ? 'witness' : 'none' } = values
  if (unit !== 'embedded' && unit !== 'process') {
    throw new Error(`--unit must be embedded or process, not ${unit}`)
  }
  if (arbiter !== 'none' && arbiter !== 'witness' && arbiter !== 'etcd') {
    throw new Error(`--arbiter must be none, witness or etcd, not ${arbiter}`)
  }
  const missing = arbiter === 'none' ? undefined : whyNoArbiter(arbiter)
  if (missing !== undefined) throw new Error(`--arbiter ${arbiter}: ${missing}`)
  const storage = parseStorage({ ...values, arbiter })
  const isAllowed = machine.why === undefined
  const known = service ? serviceFaults(isAllowed) : nemesisFaults(unit, isAllowed, arbiter)
  const faults = parseFaults(values.faults, known)
  if (faults.includes('overlap') && new Set(faults.filter((name) => !isDamage(name))).size < 3) {
    throw new Error('--faults overlap needs two other faults to combine, which damage no files')
  }
  const hasNetwork = service ? faults.some(isPartition) : isAllowed
  return {
    minutes: bounded('minutes', values.minutes, [0.1, 120]),
    seed: integer('seed', values.seed, [0, 2 ** 32 - 1]),
    rate: integer('rate', values.rate ?? (service ? '500' : '2000'), [500, 10_000]),
    hangAfterMs: optional('hang-after', values['hang-after'], [500, 10_000]),
    windowMs: optional('window', values.window, [300, 10_000]),
    unit,
    storage,
    arbiter,
    faults,
    hasNetwork,
    ...(values.strict && { isStrict: true }),
    ...(values.tables && { hasTables: true }),
    ...(values.copies && { copies: 2 }),
    ...(values.power && { cutsPower: true }),
    json: values.json,
  }
}

/** The command that repeats a run. */
export function commandOf(settings: Settings): string {
  const { minutes, seed, unit, arbiter, rate, hangAfterMs, windowMs: window, faults } = settings
  const options = { minutes, seed, unit, arbiter, rate, 'hang-after': hangAfterMs, window }
  const flags = Object.entries(options)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => `--${name} ${value}`)
  if (settings.storage !== undefined) flags.push(`--service --storage ${settings.storage}`)
  if (settings.isStrict) flags.push('--strict')
  if (settings.hasTables) flags.push('--tables')
  if (settings.copies) flags.push('--copies')
  if (settings.cutsPower) flags.push('--power')
  return `npm run nemesis -- ${flags.join(' ')} --faults ${faults.join(',')}`
}

/** Returns undefined without `--service`. */
function parseStorage(values: {
  readonly service: boolean
  readonly storage?: string
  readonly strict?: boolean
  readonly tables?: boolean
  readonly copies?: boolean
  readonly power?: boolean
  readonly arbiter: string
  readonly unit: string
}): SyncMode | undefined {
  const fitsCopies = values.tables && values.arbiter === 'witness' && values.storage !== 'interval'
  if (values.copies && !fitsCopies)
    throw new Error('--copies needs --tables, --arbiter witness and --storage always')
  if (!values.service) {
    if (values.storage !== undefined) throw new Error('--storage needs --service')
    if (values.strict) throw new Error('--strict needs --service')
    if (values.tables) throw new Error('--tables needs --service')
    if (values.power) throw new Error('--power needs --service')
    return undefined
  }
  // Without an arbiter, a pause or a partition may rightly lose answered calls.
  if (values.arbiter === 'none') throw new Error('--service needs --arbiter witness or etcd')
  if (values.unit !== 'embedded') throw new Error('--service needs --unit embedded')
  const { storage = 'always' } = values
  if (storage === 'always' || storage === 'interval') return storage
  throw new Error(`--storage must be always or interval, not ${storage}`)
}

function parseFaults(list: string | undefined, known: readonly NemesisFault[]): NemesisFault[] {
  if (list === undefined) return [...known]
  return list.split(',').map((item) => {
    const fault = known.find((name) => name === item)
    if (fault === undefined)
      throw new Error(`--faults must be from ${known.join(', ')}; not ${item}`)
    return fault
  })
}

function optional(name: string, text: string | undefined, bounds: Bounds): number | undefined {
  return text === undefined ? undefined : integer(name, text, bounds)
}

type Bounds = readonly [min: number, max: number]

function integer(name: string, text: string, bounds: Bounds): number {
  const value = bounded(name, text, bounds)
  if (Number.isSafeInteger(value)) return value
  throw new Error(`--${name} must be a whole number, not ${text}`)
}

function bounded(name: string, text: string, [min, max]: Bounds): number {
  const value = Number(text)
  if (text !== '' && value >= min && value <= max) return value
  throw new Error(`--${name} must be a number from ${min} to ${max}, not ${text}`)
}
