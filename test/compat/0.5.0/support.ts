/** The services and helpers that the tests of release 0.5.0 share. */

import { pathToFileURL } from 'node:url'
import type { Test } from 'tap'
import { hotpair } from '../../support/processes.js'
import { facts } from '../facts.js'
import { jsonLines, keptFolder } from '../support.js'

/** The stored data holds the fingerprints of the modules there, so they must never change. */
export const release = keptFolder('0.5.0')
export const desk = `${release}desk.mjs`
/** Small Standard Schemas. */
export const schemas = await import(pathToFileURL(`${release}schema.mjs`).href)

/** These facts of surface.json need processes of the command line, or a failing archive. */
export function isSlow(fact: string): boolean {
  const starts = [
    /^(hotpair|HTTP|POST|event|fault|metric|the) |^\/|^GET \/rows\?|^OperatorClient/,
    /^an? (failed|accepted|live|switchover) /,
    /^problem (archive-failing|clients-refused|migrate-failed|rehearsal-failed|work-kept)/,
  ]
  return starts.some((start) => start.test(fact))
}

/** Returns a function that records a command's exit code, and resolves with its JSON lines. */
export const commandsOf =
  (t: Test, common: readonly string[] = [], env?: NodeJS.ProcessEnv) =>
  async (label: string, commandLine = label) => {
    const { code, out } = await hotpair(t, [...commandLine.split(' '), ...common], env)
    facts.add(`hotpair ${label}: exit ${code}`)
    return jsonLines(out)
  }
