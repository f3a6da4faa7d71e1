/** When `restore` runs, and which of its results a member uses. */

import { join } from 'node:path'
import { simulatePair, simulateService } from 'hotpair/testing'
import t from 'tap'
import { createMachine } from '#lib/server/machine/create.js'
import { eventually } from '../support/timing.js'
import { openAlone } from './support.js'

/** Like SQLite in memory, it counts changes in its image only if it was loaded from one. */
class Database {
  readonly #image: Uint8Array
  readonly #isLoaded: boolean

  constructor(image?: Uint8Array) {
    this.#image = image ?? new Uint8Array(2)
    this.#isLoaded = image !== undefined
  }

  add(): number {
    if (this.#isLoaded) this.#image[1]++
    return ++this.#image[0]
  }

  save(): Uint8Array {
    return this.#image.slice()
  }
}

const database = {
  init: () => ({ db: new Database() }),
  snapshot: ({ db }) => db.save(),
  restore: (image: Uint8Array) => ({ db: new Database(image) }),
  commands: { add: ({ db }) => db.add() },
  queries: { image: ({ db }) => [...db.save()] },
}

t.test('restore may rebuild an index outside the state', async (t) => {
  const app = () => {
    let first: { cents: number }
    const indexed = (accounts) => {
      first = accounts[0]
      return { accounts }
    }
    return {
      init: () => indexed([{ cents: 0 }]),
      snapshot: ({ accounts }) => accounts,
      restore: indexed,
      process: () => void first.cents++,
    }
  }
  const pair = await simulatePair({ app })
  for (const id of ['b', 'a', 'b']) {
    pair.feed('x')
    await pair.assertWhole()
    pair.restart(id)
    await pair.assertWhole()
  }
  t.same([pair.state('a'), pair.faults], [{ accounts: [{ cents: 3 }] }, []])
})

t.test('a loss shows at a restore, and with checkRestore before it', async (t) => {
  const service = {
    init: () => ({ log: [] }),
    snapshot: () => ({}),
    restore: () => ({ log: [] }),
    commands: { add: ({ log }) => log.push(1) },
  }
  const folder = t.testdir()
  const storage = { folder: join(folder, 'a') }
  const options = { storage, onLoss: 'go', stateCheckMs: 10 }
  for (const checkRestore of [true, false]) {
    const server = await openAlone(t, service, {
      ...options,
      checkRestore,
    })
    await server.call('add')
    const isReported = ({ kind }) => kind === 'state-altered-by-transfer'
    await eventually(() => server.member.status().problems.some(isReported), 'the warning')
    await server.close()
    t.match(
      server.faults.find(({ code }) => code === 'ERR_HOTPAIR_STATE'),
      { message: /state\.log/ },
    )
  }
})

t.test('a state with a binary image starts as a restored one, also after migrate', async (t) => {
  const pair = await simulateService(database)
  await pair.call('add')
  t.same(await pair.query('image'), [1, 1])
  const service = { ...database, version: '2', migrate: database.init }
  for (const id of pair.primary === 'a' ? ['b', 'a'] : ['a', 'b']) {
    pair.install(id, { service })
    pair.restart(id)
    await pair.assertWhole()
  }
  await pair.call('add')
  t.same([await pair.query('image'), pair.faults], [[1, 1], []])
})

t.test('any other state starts from the last call of init()', async (t) => {
  for (const [changes, expected] of [
    [{ snapshot: () => [0] }, 'init'],
    [{ init: () => ({}), snapshot: () => Buffer.of(1) }, 'init'],
    [{ init: () => ({ db: new Database(), lost: 1 }) }, 'init restore init'],
    [{ restore: () => database.restore(Buffer.of(9)) }, 'init restore init'],
    [{ restore: () => null.x }, 'init restore init'],
  ]) {
    const [hooks, calls] = [{ ...database, ...changes }, []]
    const noted = (name: string) => (data: unknown) => calls.push(name) && hooks[name](data)
    createMachine({ ...hooks, init: noted('init'), restore: noted('restore') }).init()
    t.equal(calls.join(' '), expected)
  }
})
