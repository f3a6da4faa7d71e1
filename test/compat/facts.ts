/** Collects what the probes observe, in the line format of test/kept/0.1.0/surface.json. */
import { eventually, open } from '../member/support.js'
import { hotpair, patient } from '../process/commands.js'
import { app } from './ledger.js'
import { jsonLines } from './support.js'

export const facts = new Set()

/** Records the type of a value and of everything in it. Member names become `*`. */
export function recordShape(path, value) {
  if (value === undefined || value === null) return
  if (value instanceof Uint8Array) return void facts.add(`${path}: bytes`)
  if (Array.isArray(value)) {
    facts.add(`${path}: list`)
    for (const item of value) recordShape(`${path}[]`, item)
    return
  }
  facts.add(`${path}: ${typeof value}`)
  if (typeof value !== 'object') return
  for (const key in value) recordShape(`${path}.${key.replace(/^[ab]$/, '*')}`, value[key])
}

/** Records the types of an object's own and inherited properties. */
export function recordProperties(path, object) {
  for (let at = object; at && at !== Object.prototype; at = Object.getPrototypeOf(at)) {
    for (const key of Object.getOwnPropertyNames(at)) {
      facts.add(`${path}.${key}: ${typeof object[key]}`)
    }
  }
}

export async function recordErrorCode(label, call) {
  try {
    await call()
    facts.add(`${label}: no error`)
  } catch (error) {
    facts.add(`${label}: ${error.code}`)
  }
}

/** Records a command's exit code and the shape of its JSON output. */
export async function recordCommand(t, label, commandLine) {
  const { code, out } = await hotpair(t, commandLine.split(' '))
  facts.add(`hotpair ${label}: exit ${code}`)
  for (const line of jsonLines(out)) recordShape(`hotpair ${label}`, line)
}

const events = `role mode verdict takeover skipped refused switchover reunion observed orphaned
  fault link unit arbiter resync`.split(/\s+/)

export const commonOptions = { pair: 'surface', arbiter: 'none', ...patient }

/** Opens a member whose events are recorded. */
export async function openRecorded(t, options) {
  const member = await open(t, { ...commonOptions, app, ...options })
  for (const name of events) member.on(name, (event) => recordShape(`event ${name}`, event))
  return member
}

export const untilFact = (fact) => eventually(() => facts.has(fact), fact)
