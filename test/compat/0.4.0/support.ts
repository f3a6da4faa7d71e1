/** The services and helpers that the tests of release 0.4.0 share. */

import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { event } from 'hotpair/service'
import { outcomeOf, recordValue, writeText } from '../0.3.0/support.js'
import { keptFolder } from '../support.js'

/** The stored data holds the fingerprints of the modules there, so they must never change. */
export const release = keptFolder('0.4.0')
export const desk = `${release}desk.mjs`
export const root = fileURLToPath(new URL('../../../..', import.meta.url))

/** These facts of surface.json need processes of the command line. */
export const isOfCommands = (fact: string): boolean =>
  /^(hotpair |a query that hangs|the same query again|under overload)/.test(fact)

/** Makes a folder in the working directory, in which this build is installed. */
export function newProject(): string {
  const folder = resolve(mkdtempSync('app-'))
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(root, join(folder, 'node_modules/hotpair'))
  return folder
}

/** Copies a module of the release to a new project, where `hotpair dev` may write. Returns its path. */
export function copyModule(name: string, change = (text: string) => text): string {
  const folder = newProject()
  copyFileSync(`${release}work.mjs`, join(folder, 'work.mjs'))
  return writeText(join(folder, name), change(readFileSync(release + name, 'utf8')))
}

/** `names` are separated by spaces. */
export const pick = (object, names: string) =>
  Object.fromEntries(names.split(' ').map((name) => [name, object[name]]))

export const counter = {
  init: () => ({ count: 0, list: [] }),
  events: { count: event() },
  commands: {
    add(state, _, ctx) {
      ctx.publish('count', ++state.count)
      return state.count
    },
    fail(state) {
      state.count += 100
      throw new Error('no')
    },
  },
  queries: {
    count: (state) => state.count,
    change: (state) => ++state.count,
    copy: (state, _, { clone }) => clone(state).list.push(1),
  },
}

let handler: (...args: unknown[]) => unknown
/** The handlers of a service in which `recorderOf` can run any function. */
export const anything = {
  commands: { run: (...args) => handler(...args) },
  queries: { run: (...args) => handler(...args) },
}

/** Returns a function that runs a handler in a simulated pair, and records the outcome. */
export const recorderOf =
  (pair) =>
  async (label: string, given, kind: 'call' | 'query' = 'call') => {
    handler = given
    recordValue(label, await outcomeOf(pair[kind]('run')))
  }

/** Restarts a member of a simulated pair with these options, and waits until it is in sync. */
export async function reinstall(pair, member, options): Promise<void> {
  pair.install(member, options)
  pair.restart(member)
  await pair.until(() => pair.isPaired)
}
