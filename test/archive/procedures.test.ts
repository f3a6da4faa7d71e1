// suite: integration, alone
/**
 * Runs the two procedures of docs/RECOVERY.md that use an archive, with the commands of that page.
 * The archive is a folder or, with the argument `minio`, a bucket with versioning.
 */

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { openStore } from '#lib/archive/stores/open.js'
import { ids } from '../support/process-pair.js'
import { cli, startProcess } from '../support/processes.js'
import { eventually } from '../support/timing.js'
import { startMinio } from './minio.js'
import {
  backUp,
  clientOf,
  createPair,
  folderUrl,
  iso,
  listArchive,
  untilArchive,
} from './support.js'

const page = readFileSync(new URL('../../../docs/RECOVERY.md', import.meta.url), 'utf8')

function blocksOf(title: string): string[] {
  const section = page.split('\n## ').find((each) => each.startsWith(title))
  return [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, script]) => script)
}

/** Only the URL, the times and the paths differ from the page. */
async function run(pair, script: string, { at = 0, id = 'a' } = {}): Promise<string> {
  const local = script
    .replaceAll('npx hotpair', `"${process.execPath}" "${cli}"`)
    .replaceAll('s3://bucket/booking', url)
    .replaceAll('/var/lib/booking/data', join(pair.diskOf(id), 'storage'))
    .replace('a.jsonc', pair.configOf('a'))
    .replace(/--at \S+/, `--at ${iso(at)}`)
  const { code, out, err } = await startProcess(t, ['sh', '-ec', local], { cwd: pair.folder, env })
    .ended
  if (code !== 0) throw new Error(`${local}: ${err}`)
  return out
}

const minio = process.argv[2] === 'minio' ? await startMinio(t) : undefined
const { url, env } = minio ?? { url: folderUrl(t), env: {} }
Object.assign(process.env, env)
const pair = await createPair(t, url)
const caughtUp = ({ state, lagMs }) => state === 'ok' && lagMs === 0

t.test('a wrong command is undone, and the archive keeps what was undone', async (t) => {
  const [find, build, move, restore, ...others] = blocksOf('Undo a wrong command')
  const mails = pair.write('mails', '')
  const sent = () => readFileSync(mails, 'utf8').split('\n').slice(0, -1)
  t.same(others, [])
  await pair.startWitness()
  await pair.startBoth({ env })
  let client = await clientOf(t, pair)
  for (const number of [1, 2]) await client.call('book', number)
  await client.call('remind', mails)
  await eventually(() => sent().length === 1)
  await sleep(2)
  await client.call('cancelAll', '\u009b2J')
  await untilArchive(pair, caughtUp)

  const found = await run(pair, find, { at: Date.now() })
  t.match(found, /^\S+ +frame \d+ +command cancelAll +[ -~]+\n$/)
  t.match(await run(pair, build, { at: Date.parse(found.split(' ')[0]) - 1 }), /data as of.*xxx/s)
  const lastAt = await client.call('book', 3)
  await client.close()
  t.same(await pair.kill(ids, 'SIGTERM'), [0, 0])
  for (const id of ids) await run(pair, move, { id })
  await run(pair, restore)
  const { length } = sent()
  await pair.startBoth({ env })
  client = await clientOf(t, pair)
  t.same(await client.query('keys'), [1, 2])
  const keys = await eventually(sent, 'the effect runs again', {
    accept: (keys) => keys.length > length,
  })
  t.equal(new Set(keys).size, 1, 'a pending effect keeps its key')
  await client.call('book', 4)
  await untilArchive(pair, caughtUp)
  t.same((await backUp(t, [url, '--at', iso(lastAt)])).keys, [3])
  t.match(await backUp(t, [url]), { keys: [1, 2, 4], warnings: [{ kind: 'timeline' }] })
})

t.test('an archiver that is killed is restarted', async (t) => {
  const { pid } = pair.running[(await pair.roles()).primary].child
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ')
  const archiver = children.find((each) =>
    readFileSync(`/proc/${each}/cmdline`).includes('archiver'),
  )
  process.kill(Number(archiver), 'SIGKILL')
  await (await clientOf(t, pair)).call('book', 5)
  await untilArchive(pair, caughtUp)
  t.same((await backUp(t, [url])).keys, [1, 2, 4, 5])
})

t.test(
  'a site is rebuilt from the archive, and hides nothing if the old one still runs',
  async (t) => {
    const site = await createPair(t, url)
    await site.startWitness()
    for (const script of blocksOf('Rebuild a lost site')) await run(site, script)
    await site.startBoth({ env })
    const client = await clientOf(t, site)
    t.same(await client.query('keys'), [1, 2, 4, 5])

    const old = await clientOf(t, pair)
    await old.call('book', 6)
    await untilArchive(pair, caughtUp)
    await old.close()
    await pair.kill()
    for (const id of ids) rmSync(pair.diskOf(id), { recursive: true })
    await client.call('book', 7)
    await untilArchive(site, caughtUp)
    t.match(await backUp(t, [url]), { code: 1, err: 'ERR_HOTPAIR_ARCHIVE_MOMENT' })
    const lastKeys = []
    for (const { id } of JSON.parse((await listArchive(url, '--json')).out).timelines) {
      lastKeys.push((await backUp(t, [url, '--timeline', id])).keys.at(-1))
    }
    t.same(lastKeys, [3, 6, 7])
    site.settings.pair = 'other'
    t.match(await backUp(t, [url, '--config', site.configOf('a')]), { code: 1, err: '_FOREIGN' })
  },
)

if (minio) {
  t.test(
    'the bucket keeps a deleted object, and has the lifecycle rule of the manual',
    async (t) => {
      const store = openStore(url)
      for (const text of ['first', 'second']) await store.put('probe', Buffer.from(text))
      t.equal(`${Buffer.from(await store.get('probe'))}`, 'first')
      for (const _ of [1, 2]) await store.remove('probe')
      t.same([await store.get('probe'), await minio.countVersions('probe')], [undefined, 1])
      t.match(await minio.rules(), [
        {
          Expiration: { ExpiredObjectDeleteMarker: true },
          NoncurrentVersionExpiration: { NoncurrentDays: Number },
        },
      ])
    },
  )
}
