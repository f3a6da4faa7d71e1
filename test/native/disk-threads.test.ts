// suite: quick, alone
/** File calls on the addon's threads: results, errors, independence, and the end of an environment. */

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, readFileSync, statSync, symlinkSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { systemDisk } from '#lib/files/disk.js'
import { ThreadFile } from '#lib/native/disk-threads.js'

/** Opening one of these for reading blocks a thread, until `release`. */
function pipes(folder: string, count: number) {
  const paths = Array.from({ length: count }, (_, index) => join(folder, `pipe-${index}`))
  execFileSync('mkfifo', paths)
  const release = () => paths.map((path) => openSync(path, constants.O_RDWR))
  return { paths, release }
}

t.test('a file is written in many parts, read, renamed and removed', async (t) => {
  const folder = t.testdir()
  const [path, renamed] = [join(folder, 'ä.tmp'), join(folder, 'ä')]
  const parts = Array.from({ length: 2_000 }, (_, index) => Buffer.alloc(index % 7, index))
  const whole = Buffer.concat(parts)
  const writer = await systemDisk.createSynced(path)
  await Promise.all([writer.append(parts), writer.close(), writer.close()])
  await t.rejects(writer.append(parts), /closed/)
  await systemDisk.rename(path, renamed)
  t.same([await systemDisk.list(folder), readFileSync(renamed)], [['ä'], whole])
  const { dev, ino, mode, birthtimeNs } = statSync(renamed, { bigint: true })
  symlinkSync(renamed, path)
  const { birth = '0', ...stats } = await systemDisk.stat(path)
  t.same(stats, { id: `${dev}:${ino}`, size: whole.length })
  if (process.platform === 'linux') t.equal(BigInt(birth), birthtimeNs)
  t.equal(mode & 0o777n, 0o600n)
  const reader = await systemDisk.open(renamed)
  t.same(Buffer.from(await reader.read(5, 1_000_000)), whole.subarray(5))
  await reader.close()
  await t.rejects(systemDisk.createSynced(path), { code: 'ELOOP' })
  for (const _ of [1, 2]) await systemDisk.remove(renamed)
  t.equal(await systemDisk.stat(renamed), undefined)
})

t.test('errors are those of node:fs', async (t) => {
  const missing = join(t.testdir(), 'missing')
  const { code, message } = await open(missing).catch((error) => error)
  await t.rejects(systemDisk.open(missing), { code, message })
  await t.rejects(systemDisk.open('a\0b'), TypeError)
  const full = await ThreadFile.open('/dev/full', constants.O_WRONLY)
  await t.rejects(full.append([new Uint8Array(1)]), { code: 'ENOSPC' })
  await full.close()
})

t.test("a write needs neither Node.js's pool nor a thread that is blocked", async (t) => {
  const folder = t.testdir()
  const { paths, release } = pipes(folder, 8)
  const blocked = paths.flatMap((path) => [open(path), ThreadFile.open(path, constants.O_RDONLY)])
  const writer = await systemDisk.createSynced(join(folder, 'log'))
  await writer.append([Buffer.from('entry')])
  await writer.close()
  t.equal(readFileSync(join(folder, 'log'), 'utf8'), 'entry')
  const ends = release()
  for (const file of await Promise.all(blocked)) await file.close()
  ends.forEach(closeSync)
})

t.test('calls beyond the number of threads wait their turn', async (t) => {
  const folder = t.testdir({ one: '' })
  const lists = await Promise.all(Array.from({ length: 200 }, () => systemDisk.list(folder)))
  t.same([...new Set(lists.flat())], ['one'])
})

t.test('a worker can be terminated during its writes', async (t) => {
  const path = join(t.testdir(), 'log')
  const code = `
    const { parentPort, workerData } = require('node:worker_threads')
    import(workerData.module).then(async ({ systemDisk }) => {
      const writer = await systemDisk.createSynced(workerData.path)
      for (;;) parentPort.postMessage(await writer.append([new Uint8Array(65536)]))
    })`
  const workerData = { module: import.meta.resolve('#lib/files/disk.js'), path }
  for (let round = 0; round < 5; round += 1) {
    const worker = new Worker(code, { eval: true, workerData })
    await once(worker, 'message')
    t.equal(await worker.terminate(), 1)
  }
})
