import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { openAlone } from '../service/support.js'
import { eventually } from '../support/timing.js'
import { fill, scripted } from './support.js'

t.test('a snapshot of many pages loads whole, or is refused if one is damaged', async (t) => {
  const { define, on } = scripted()
  const folder = t.testdir()
  const open = () =>
    openAlone(t, define({ limits: { rowBytes: 2e6 } }), { storage: { folder }, onLoss: 'go' })
  // One row exceeds the buffers of both the writer and the reader.
  const rowOf = (key) => String(key).padEnd(key === 2_500 ? 1_500_000 : 1_000, 'x')
  const first = await open()
  await on(first).write(fill(5_000, rowOf))
  await first.close()
  const second = await open()
  const countIntact = ({ rows }) => [...rows].filter(([key, row]) => row === rowOf(key)).length
  t.equal(await on(second).write(countIntact), 5_000)
  await second.close()

  const path = join(
    folder,
    readdirSync(folder).findLast((name) => name.endsWith('.snapshot')),
  )
  const intact = readFileSync(path)
  for (const damaged of [intact.with(2e6, 0xff), intact.subarray(0, 2e6)]) {
    writeFileSync(path, damaged)
    const { member, faults, close } = await open()
    await eventually(() => faults.some(({ code }) => code === 'ERR_HOTPAIR_STORAGE_DAMAGED'))
    t.equal(
      member.read(({ rows }) => rows.size),
      undefined,
    )
    await close()
    t.ok(readFileSync(path).equals(damaged))
  }
})
