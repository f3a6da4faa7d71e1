// suite: integration, alone
/**
 * A release runs a generated program with storage, and its folder is copied at a random moment. This
 * build and that release then open a copy each, and must continue alike. See also simulated.test.ts.
 */

import { cpSync } from 'node:fs'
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
    await startAlone(this.#server.member)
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
    const accept = ({ work, tables = [] }) => work === 0 && tables.every(isDone)
    await eventually(probe, 'the maintenance, timers and effects have ended', { accept })
  }
}

/** A single member has no broker, and nobody who could accept a failed rehearsal. */
function withoutBrokerOrFaults({ code, steps, ...rest }, release) {
  const harmless = (each) => ({
    ...each,
    tables: each.tables.map((table) => ({
      ...table,
      isChecked: false,
      migrate: table.migrate.replace('failing', 'swap'),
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

t.setTimeout(3_600_000)
for (const release of releases) {
  t.test(`what ${release} has stored at any moment opens as it does there`, { skip }, async (t) => {
    const [former, now, home] = [await load(release), await load(), temporaryFolder(t)]
    let folders = 0
    await assertNoDifference(
      t,
      fc.tuple(anyProgram, moment),
      numRuns,
      async ([given, { step, turns }], count) => {
        const program = withoutBrokerOrFaults(given, release)
        const hosts = [former, former, now].map(
          (build) => new Host(build, join(home, `${++folders}`)),
        )
        const runners = hosts.map((host) => Object.assign(new Runner(program), { host }))
        const [writer, ...readers] = runners
        const steps = [{ type: 'failover' }, ...program.steps]
        const placesOf = (...types) =>
          [...steps.keys()].filter((at) => types.includes(steps[at].type))
        const places =
          step % 3 > 0 && placesOf('deploy').length > 0
            ? placesOf('deploy')
            : placesOf('failover', 'command', 'timer', 'effect')
        const last = places[step % places.length]
        try {
          await writer.host.deploy(writer.deployed[0])
          for (const [at, each] of steps.slice(0, last + 1).entries()) {
            if (each.code)
              for (const { deployed, services } of readers)
                deployed.push(services.define(each.code))
            if (at === last) writer.host.interrupt = () => copyLater(hosts, turns)
            if (at > 0 || at === last) await writer.step(each, at)
          }
          await writer.host.close()
          const comparison = new Comparison(release)
          for (const [at, each] of [
            { type: 'open' },
            ...indexScans,
            ...steps.slice(last + 1),
          ].entries()) {
            if (comparison.isOver) break
            const shown = await Promise.all(readers.map((reader) => reader.step(each, last + at)))
            count(comparison.check(each, ...shown))
          }
        } finally {
          for (const host of hosts) await host.close()
        }
      },
    )
  })
}

async function copyLater([from, ...others]: Host[], turns: number): Promise<void> {
  for (let turn = 0; turn < turns; turn += 1) await setImmediate()
  cpSync(from.folder, others[0].folder, { recursive: true })
  cpSync(others[0].folder, others[1].folder, { recursive: true })
}
