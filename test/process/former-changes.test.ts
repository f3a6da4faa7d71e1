// suite: integration, alone
/**
 * Release 0.5.0 (member a) and this build (member b) deploy changes to checked tables, while rows
 * expire and both write one archive. With the argument `all`, they also crash and exchange exports.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { MemberId } from 'hotpair'
import t, { type Test } from 'tap'
import { archiveListing, backupFrom } from '../compat/0.5.0/site.js'
import { desk } from '../compat/0.5.0/support.js'
import { enterScratchFolder, jsonLines, nextMoment, outputOf } from '../compat/support.js'
import { ids, peerOf } from '../support/process-pair.js'
import { startProgram } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { skip } from './former.js'
import { MixedPair } from './mixed-pair.js'

const isAll = process.argv[2] === 'all'
const names = { a: '0.5.0', b: 'this build' }

/** Changes the service through a client of each build, and knows what it must hold. */
class Desk {
  readonly pair: MixedPair
  /** The number of entries at each of these times. */
  readonly moments: { at: string; calls: number }[] = []
  readonly #clients
  readonly #added = []
  /** The names of the handlers of kept work that must have run. */
  readonly #kept: string[] = []
  #edition = 1
  #cursor: string | undefined

  constructor(pair: MixedPair, clients) {
    this.pair = pair
    this.#clients = clients
  }

  /** Adds a page of rows that expire, and reads it by the cursor that the last step has left. */
  async trade(t: Test): Promise<void> {
    const { a, b } = this.#clients
    for (const client of [a, b]) this.#added.push(await client.call('add'))
    const calls = this.#added.length
    for (const id of ids) {
      const report = await this.#clients[id].query('report')
      t.strictSame(report, [calls, calls], `a long query by the client of ${names[id]}`)
    }
    // A cursor needs a further row, so this reads the page of the last step.
    if (calls > 2) {
      const { rows, cursor } = await b.query('page', this.#cursor)
      t.same(
        rows.map(([n]) => n),
        [calls - 3, calls - 2],
        'the cursor stays valid',
      )
      this.#cursor = cursor
    }
    this.moments.push({ at: await nextMoment(), calls })
    // The rehearsals and rewrites are meant to fail.
    const others = this.pair.disagreements.filter(
      ({ error }) => error?.code !== 'ERR_HOTPAIR_MIGRATE',
    )
    t.same(others, [])
    t.notOk(this.pair.processes.faultCodes.includes('ERR_HOTPAIR_ARCHIVE'), 'the archive works')
  }

  /** ARCHIVE.md allows a gap after "a crash just after the standby has joined". */
  async untilArchived(): Promise<void> {
    const { processes } = this.pair
    const { primary } = await processes.untilPaired()
    await processes.untilStatus(primary, ({ storage }) => storage.archive.lagMs === 0)
  }

  async rename(id: MemberId): Promise<void> {
    const env = { EDITION: String(++this.#edition) }
    await this.pair.deploy(id, { env })
    await this.pair.switchTo(id)
    await this.pair.deploy(peerOf(id), { env })
  }

  /** The standby `id` fails its rehearsal for one price. As primary, it keeps work for its peer. */
  async rewrite(t: Test, id: MemberId): Promise<void> {
    const { pair } = this
    const [peer, EDITION] = [peerOf(id), String(++this.#edition)]
    const untilProblem = (at: MemberId, kind: string) =>
      pair.processes.untilStatus(at, ({ problems }) => problems.some((each) => each.kind === kind))
    await pair.deploy(id, { env: { EDITION, BAD: id } })
    await untilProblem(peer, 'rehearsal-failed')
    await t.rejects(pair.processes.client(peer).switchover({}, 30_000), {
      code: 'ERR_HOTPAIR_SWITCHOVER_STATE',
    })
    await pair.processes.untilStatus(id, ({ service }) => service.database.rehearsal.isComplete)
    const report = (await this.#command(peer, 'rehearsal')).answer[id]
    t.same(
      report.findings.map(({ kind, rows }) => [kind, rows]),
      [['migrate', 1]],
    )
    t.same(await this.#command(peer, 'rehearsal --accept'), { code: 0, answer: { accepted: [id] } })
    await pair.switchTo(id)
    await untilProblem(id, 'migrate-failed')

    await this.#clients[peer].call('begin', id)
    await pair.processes.untilStatus(id, ({ problems }) =>
      problems.some(({ message }) => message.includes('results of effects (1), timers (1)')),
    )
    await pair.deploy(peer, { env: { EDITION } })
    await pair.processes.kill(id)
    this.#kept.push(`effect ${id}`, `timer ${id}`)
    await eventually(() => this.#counts(), 'the peer finishes the kept work', {
      accept: (counts) => this.#kept.every((name) => name in counts),
    })
    pair.start(id, { env: { EDITION } })
    t.equal(await pair.untilInSync(), peer)

    const row = { cents: BigInt(this.#edition - 2) }
    const prices = (await this.#clients[id].query('rows', 'prices')).map(([, each]) => each)
    t.strictSame(prices, [row, row, row], 'each price has taken each step once')
    // The code is the same, so no rewrite stores the row that was left behind.
    await this.#clients[id].call('put', ['prices', [[id, row]]])
  }

  /** The standby `id` starts alone, beside a record that has the position of its peer. */
  async crash(t: Test, id: MemberId): Promise<void> {
    const { processes } = this.pair
    const folder = join(processes.folder, 'witness')
    const name = readdirSync(folder).find((each) => each.endsWith('.record'))
    await eventually(() => readFileSync(join(folder, name)).includes('posn'), 'a position')
    // Neither may see its peer end.
    for (const each of ids) processes.running[each].child.kill('SIGSTOP')
    await processes.kill()
    this.pair.start(id)
    await eventually(() => processes.roleOf(id) === 'primary', `${id} starts alone`)
    this.pair.start(peerOf(id))
    t.equal(await this.pair.untilInSync(), id)
  }

  /** The build of `id` exports the prices, and the other imports them. */
  async copyPrices(t: Test, id: MemberId, format: string): Promise<void> {
    const file = `${id}.${format}`
    t.match(await this.#command(id, `rows prices --output ${file}`, []), { code: 0 })
    const imported = await this.#command(peerOf(id), `import prices ${file}`)
    t.match(imported, { code: 0, answer: { rows: 3, unchanged: 3 } }, format)
  }

  async assertHolds(t: Test): Promise<void> {
    const rowsOf = (name: string) => this.#clients.b.query('rows', name)
    const entries = (await rowsOf('entries')).map(([n, { id }]) => ({ n, id }))
    t.strictSame(entries, this.#added, 'each call has added one entry')
    await eventually(async () => (await rowsOf('holds')).length === 0, 'the holds expire')
    const once = [...this.#kept, ...this.#added.map(({ n }) => `expiry ${n}`)]
    const counts = {
      calls: this.#added.length,
      ...Object.fromEntries(once.map((name) => [name, 1])),
    }
    t.strictSame(await this.#counts(), counts, 'kept work and expiry take effect once')
  }

  async #counts() {
    return Object.fromEntries(await this.#clients.b.query('rows', 'counts'))
  }

  /** Runs the command line of the same build as member `id`. */
  async #command(id: MemberId, commandLine: string, flags = ['--json']) {
    const args = [...commandLine.split(' '), ...flags, '--config', this.pair.processes.configOf(id)]
    const run = () => startProgram(t, this.pair.commandLineOf(id), args).ended
    // Exit code 3 says that a busy member has not answered in time.
    const { code, out } = await eventually(run, commandLine, { accept: ({ code }) => code !== 3 })
    return { code, answer: jsonLines(out)[0] }
  }
}

enterScratchFolder()

t.test('0.5.0 and this build change checked tables', { skip }, async (t) => {
  const url = pathToFileURL('archive').href
  const settings = { storage: { sync: 'always', archive: { url } }, operator: { rows: 'write' } }
  const pair = await MixedPair.open(t, { release: '0.5.0', module: desk, settings })
  const clients = { a: await pair.connect('a', ids), b: await pair.connect('b', ids) }
  const model = new Desk(pair, clients)
  const prices = [...ids, 'other'].map((key) => [key, { cents: 0n }])
  const steps = {
    '0.5.0 serves': () => clients.a.call('put', ['prices', prices]),
    'this build renames a table': () => model.rename('b'),
    '0.5.0 fails its rehearsal, and keeps work for this build': (t: Test) => model.rewrite(t, 'a'),
    '0.5.0 takes over': () => pair.switchTo('a'),
    'this build fails its rehearsal, and keeps work for 0.5.0': (t: Test) => model.rewrite(t, 'b'),
    ...(isAll && {
      'this build imports an export of 0.5.0': (t: Test) => model.copyPrices(t, 'a', 'csv'),
      'after a crash of both, this build starts alone': (t: Test) => model.crash(t, 'b'),
      '0.5.0 imports an export of this build': (t: Test) => model.copyPrices(t, 'b', 'jsonl'),
      'after a crash of both, 0.5.0 starts alone': (t: Test) => model.crash(t, 'a'),
    }),
  }
  for (const [name, step] of Object.entries(steps)) {
    await t.test(name, async (t) => {
      await step(t)
      if (isAll) await model.untilArchived()
      await model.trade(t)
    })
    if (!t.passing()) return
  }
  await model.assertHolds(t)

  const { standby, primary } = await pair.processes.untilPaired()
  for (const id of [standby, primary]) await pair.processes.stop(id)
  t.equal((await archiveListing(t, url)).timelines.length, 1, 'both builds write one timeline')
  // Each moment costs two commands. The last ones replay what both builds have archived.
  for (const { at, calls } of model.moments.slice(isAll ? 0 : -2)) {
    const backup = await backupFrom(t, url, '--at', at)
    const out = await outputOf(t, ...'rows counts --key calls --json --backup'.split(' '), backup)
    t.equal(jsonLines(out)[0].row, calls, `the archive restores the moment after ${calls} calls`)
  }
})
