// suite: integration, alone
/**
 * A release runs a generated program with storage, and its folder is copied at a random moment. This
 * build and that release then open a copy each, and must continue alike. See also simulated.test.ts.
 */

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import t from 'tap'
import { optionsOf, portsOfPair, startAlone } from '../../member/support.js'
import { skip } from '../../process/former.js'
import { fc } from '../../support/fast-check.js'
import { temporaryFolder } from '../../support/folder.js'
import { eventually } from '../../support/timing.js'
import { assertNoDifference, Comparison } from './compare.js'
import { program as anyProgram } from './programs.js'
import { load, Runner, releases } from './runner.js'

const numRuns = Number(process.argv[2] ?? 4)

/** One member with storage, which deploys by a restart. */
class Host {
  /** Called in place of the next `settle`. */
  interrupt: (() => Promise<void>) | undefined
  readonly folder: string
  readonly #build
  #server
  #service

  constructor(build, folder: string) {
    this.#build = build
    this.folder = folder
  }

  call = (...args) => this.#server.call(...args)
  query = (...args) => this.#server.query(...args)
  failover = () => this.deploy(this.#service)
  close = () => this.#server?.close()
  /** Outputs in doubt may be repeated at any time, so the simulated pair compares those. */
  outputs = () => []

  async deploy(service): Promise<void> {
    await this.close()
    const { app, ...options } = optionsOf('a', await portsOfPair(), undefined)
    const storage = { folder: this.folder, sync: 'always' }
    this.#service = service
    this.#server = await this.#build.openService(service, { ...options, storage })
    this.#server.member.on('fault', () => {})
    // Before its recovery has begun, a release would be forced into an empty state.
    await setImmediate()
    const isPrimary = () => startAlone(this.#server.member).then(() => true)
    await eventually(isPrimary, 'the member is primary', { retryErrors: true })
  }

  async settle(): Promise<void> {
    const { interrupt } = this
    this.interrupt = undefined
    await interrupt?.()
    const isDone = (table) =>
      !table.isRewriting &&
      table.version >= (table.declaredVersion ?? 0) &&
      table.indexes.every(({ isReady }) => isReady)
    const probe = async () => {
      // The catalog changes with the first call.
      await this.call('run', { ops: [] })
      const { resources, service } = this.#server.member.status()
      return { work: resources.timers.used + service.tables.effects.used, ...service.database }
    }
    // A name may lead back to a later table. Timers and effects then wait for other code.
    const isOutdated = ({ rows, version, declaredVersion }) => rows > 0 && version > declaredVersion
    const accept = ({ work, tables = [] }) =>
      (work === 0 || tables.some(isOutdated)) && tables.every(isDone)
    await eventually(probe, 'the maintenance, timers and effects have ended', { accept })
  }
}

/** A single member has no broker, and nobody who could accept a failed rehearsal. */
function withoutBrokerOrFaults({ code, steps, ...rest }, release) {
  // Release 0.5.0 also fails a migrate without fromVersion that skips a version.
  const unfit = release === '0.5.0' ? /failing|defaults/ : /failing/
  const harmless = (each) => ({
    ...each,
    tables: each.tables.map((table) => ({
      ...table,
      isChecked: false,
      migrate: table.migrate.replace(unfit, 'swap'),
    })),
  })
  return {
    ...{ ...rest, isRecent: rest.isRecent && release !== '0.4.0', code: harmless(code) },
    steps: steps
      .filter(({ type }) => type !== 'message' && type !== 'rollback')
      .map((step) => (step.code ? { ...step, code: harmless(step.code) } : step)),
  }
}

const indexScans = [0, 1, 2].flatMap((table) =>
  [0, 1].map((index) => ({
    type: 'query',
    ops: [{ source: `use(index(${table}, ${index}), 'range')` }],
  })),
)

/** The copy is made so many turns of the event loop after a step that has left work to do. */
const moment = fc.record({ step: fc.nat(100), turns: fc.nat(12) })

/** Runs `program` up to the moment, and returns its remaining steps. The readers get its code and a copy. */
async function write(program, { step, turns }, [writer, ...readers]: Runner[]) {
  // A rewrite of these rows takes several frames.
  const fill = { type: 'command', ops: [{ source: 'fill(table(0))', isCaught: true }] }
  const steps = [fill, ...program.steps]
  const placesOf = (...types) => [...steps.keys()].filter((at) => types.includes(steps[at].type))
  const deploys = step % 3 > 0 ? placesOf('deploy') : []
  const places = deploys.length > 0 ? deploys : placesOf('failover', 'command', 'timer', 'effect')
  const last = places[step % places.length]
  await writer.host.deploy(writer.deployed[0])
  for (const [at, each] of steps.slice(0, last + 1).entries()) {
    for (const { deployed, services } of each.code ? readers : [])
      deployed.push(services.define(each.code))
    if (at === last)
      writer.host.interrupt = () =>
        copyLater(
          [writer, ...readers].map(({ host }) => host),
          turns,
        )
    await writer.step(each, at)
  }
  await writer.host.close()
  return steps.slice(last + 1)
}

t.setTimeout(3_600_000)
for (const release of releases) {
  t.test(`what ${release} has stored at any moment opens as it does there`, { skip }, async (t) => {
    const [former, now, home] = [await load(release), await load(), temporaryFolder(t)]
    let [folders, openedRows] = [0, 0]
    async function compare([given, moment], count): Promise<void> {
      const program = withoutBrokerOrFaults(given, release)
      const runners = [former, former, now].map((build) =>
        Object.assign(new Runner(program), { host: new Host(build, join(home, `${++folders}`)) }),
      )
      try {
        const steps = [{ type: 'open' }, ...indexScans, ...(await write(program, moment, runners))]
        const comparison = new Comparison(release)
        for (let at = 0; at < steps.length && !comparison.isOver; at += 1) {
          const shown = await Promise.all(
            runners.slice(1).map((each) => each.step(steps[at], `later ${at}`)),
          )
          if (at === 0) openedRows += Object.values(shown[1].rows).flat().length
          count(comparison.check(steps[at], ...shown))
        }
      } finally {
        for (const { host } of runners) await host.close()
      }
    }
    await assertNoDifference(t, fc.tuple(anyProgram, moment), numRuns, compare)
    t.ok(openedRows > numRuns, `the copies had ${openedRows} rows`)
  })
}

async function copyLater([from, ...others]: Host[], turns: number): Promise<void> {
  for (let turn = 0; turn < turns; turn += 1) await setImmediate()
  copyRunning(from.folder, others[0].folder)
  cpSync(others[0].folder, others[1].folder, { recursive: true })
}

/** Copies the folder of a running member, again if it renamed or removed a listed file. */
function copyRunning(from: string, to: string): void {
  for (let attempt = 1; ; attempt += 1) {
    try {
      cpSync(from, to, { recursive: true })
      return
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || attempt === 10) throw error
      rmSync(to, { recursive: true, force: true })
    }
  }
}
