/** A permit whose removal was reported never comes back, whatever the disk does. */

import t from 'tap'
import { fileStem } from '#lib/files/file-name.js'
import { PermitStore } from '#lib/files/permit-store.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { epochOf } from '#lib/util/branded.js'
import { everyFlip } from '../support/flips.js'
import { ModelDisk } from './model-disk.js'

function setUp() {
  const [files, clock] = [new ModelDisk(), new VirtualClock()]
  const faults: string[] = []
  const onError = ({ code }: { code: string }) => void faults.push(code)
  const open = () =>
    PermitStore.open({ files, clock, folder: '/data', pair: 'line-4', member: 'a', onError })
  const run = async (ms: number) => {
    for (const each of [0, ms, 0]) {
      await new Promise(setImmediate)
      await clock.run(clock.now() + each)
    }
  }
  return { files, open, run, faults }
}

for (const kind of ['claim', 'consent'] as const) {
  t.test(`a ${kind} permit outlasts a failed write and a power cut`, async (t) => {
    const { files, open, run } = setUp()
    const [store, permit] = [await open(), { kind, epoch: epochOf(2 ** 41) }]
    t.equal(store.inherited, undefined)
    files.fault = { at: files.steps + 2, how: 'fail' }
    store.store(permit)
    await run(2_000)
    files.restart(() => false)
    t.strictSame((await open()).inherited, permit)
  })
}

t.test('a removal is reported only once it is durable', async (t) => {
  for (let step = 0; step < 14; step += 1) {
    for (const isCached of [false, true]) {
      const { files, open, run } = setUp()
      const store = await open()
      files.fault = { at: files.steps + step, how: 'fail' }
      store.store({ kind: 'claim', epoch: epochOf(7) })
      const reopened = new Promise<PermitStore>((resolve) =>
        store.remove(() => {
          files.restart(() => isCached)
          resolve(open())
        }),
      )
      await run(2_000)
      t.equal((await reopened).inherited, undefined, `step ${step} fails`)
    }
  }
})

t.test('a damaged file permits no epoch, and does not prevent a start', async (t) => {
  const { files, open, faults } = setUp()
  files.put(`/data/${fileStem('line-4', 'a')}.permit`, Buffer.from('hotpairp'))
  const store = await open()
  store.reportDamage()
  t.same([store.inherited?.epoch, faults], [0, ['ERR_HOTPAIR_FOLDER']])
})

t.test('a deleted permit is written again', async (t) => {
  const { files, open, run } = setUp()
  const [store, permit] = [await open(), { kind: 'claim', epoch: epochOf(7) } as const]
  store.store(permit)
  await run(100)
  await files.rename(`/data/${fileStem('line-4', 'a')}.permit`, '/elsewhere')
  await run(1_000)
  t.strictSame((await open()).inherited, permit)
})

t.test('a permit with any flipped bit is written again, and reported', async (t) => {
  const { files, open, run, faults } = setUp()
  const path = `/data/${fileStem('line-4', 'a')}.permit`
  const store = await open()
  store.store({ kind: 'claim', epoch: epochOf(7) })
  await run(100)
  const written = files.durable(path) ?? new Uint8Array(0)
  const flips = everyFlip(written)
  for (const bytes of flips) {
    files.put(path, bytes)
    await run(1_000)
    if (!Buffer.from(written).equals(files.durable(path) ?? bytes)) t.fail('it is still damaged')
  }
  t.same(faults, Array(flips.length).fill('ERR_HOTPAIR_FOLDER'))
})
