/** Collects what the probes observe, in the line format of a release's surface.json. */

import { readFileSync } from 'node:fs'
import { open } from '../member/support.js'
import { hotpair } from '../support/processes.js'
import { eventually, timing } from '../support/timing.js'
import { app } from './ledger.js'
import { enterScratchFolder, jsonLines, keptFolder } from './support.js'

export const facts = new Set()

/**
 * Each line of a release's surface.json is a name, type, default or code observed in that release,
 * and a probe must observe it again. Additions are fine. The groups of probes run concurrently.
 * `isChecked` selects the facts, if several test files share them.
 */
export function assertFacts(t, version, groups, isChecked = (_fact) => true) {
  enterScratchFolder()
  const all = JSON.parse(readFileSync(`${keptFolder(version)}surface.json`, 'utf8'))
  const released = all.filter(isChecked)
  t.test(`${released.length} facts of ${version} hold`, { timeout: 300_000 }, async (t) => {
    const runAll = async (probes) => {
      for (const probe of Object.values(probes)) await probe(t, released)
    }
    await Promise.all(groups.map(runAll))
    t.same(
      released.filter((fact) => !facts.has(fact)),
      [],
      'none is missing',
    )
  })
}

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
  } catch ({ code, outcome }) {
    facts.add(outcome === undefined ? `${label}: ${code}` : `${label}: ${code} ${outcome}`)
  }
}

/** Passes `{ NAME: VALUE }` to `use` for each released fact `PREFIX NAME VALUE: no error`. */
export async function recordOptions(released, prefix, use) {
  const pattern = new RegExp(`^${prefix} (\\w+) (.+)(?=: no error$)`)
  for (const fact of released) {
    const [label, name, text] = pattern.exec(fact) ?? []
    if (!label) continue
    const value = text === 'Infinity' ? Infinity : JSON.parse(text)
    await recordErrorCode(label, () => use({ [name]: value }))
  }
}

/** Records the code of each fault from now on. Returns the member. */
export const recordFaults = (member) =>
  member.on('fault', ({ error }) => facts.add(`fault ${error.code}`))

/** Records the types and labels in a response of `/metrics`. */
export function recordMetrics(text) {
  for (const line of text.split('\n')) {
    if (line.startsWith('# TYPE ')) facts.add(line.replace(/# TYPE (\w+)/, 'metric $1:'))
    const [name] = line.split('{')
    for (const [, label, value] of line.matchAll(/(\w+)="([^"]*)"/g)) {
      facts.add(`metric ${name} ${label}`).add(`metric ${name} ${label}=${value}`)
    }
  }
}

/** Records a command's exit code and the shape of its JSON lines, and returns them. */
export async function recordCommand(t, label, commandLine) {
  const { code, out } = await hotpair(t, commandLine.split(' '))
  facts.add(`hotpair ${label}: exit ${code}`)
  const lines = jsonLines(out)
  for (const line of lines) recordShape(`hotpair ${label}`, line)
  return lines
}

const events = `role mode verdict takeover skipped refused switchover reunion observed orphaned
  fault link unit arbiter resync`.split(/\s+/)

export const commonOptions = { pair: 'surface', arbiter: 'none', ...timing }

/** Opens a member whose events are recorded. */
export async function openRecorded(t, options) {
  const member = await open(t, { ...commonOptions, app, ...options })
  for (const name of events) member.on(name, (event) => recordShape(`event ${name}`, event))
  return member
}

export const untilFact = (fact) => eventually(() => facts.has(fact), fact)
