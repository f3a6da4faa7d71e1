/** Which queries of a service with tables wait for a disk (docs/PROTOCOL.md#reads). */

import { join } from 'node:path'
import { defineService, table } from 'hotpair/service'
import t from 'tap'
import { systemDisk } from '#lib/files/disk.js'
import { portsOfPair } from '../member/support.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually, soon } from '../support/timing.js'
import { openClient, openServer } from './support.js'

const service = defineService({
  tables: { rows: table({ indexes: { n: ['n'] } }), others: table() },
  commands: {
    fill({ rows }) {
      for (const key of ['kept', 'changed', 'deleted']) rows.set(key, { n: 1 })
    },
    change({ rows }) {
      rows.set('changed', { n: 2 })
      rows.delete('deleted')
    },
  },
  queries: {
    kept: ({ rows, others }) => [rows.get('kept'), others.size],
    changed: ({ rows }) => rows.get('changed').n,
    deleted: ({ rows }) => rows.has('deleted'),
    size: ({ rows }) => rows.size,
    range: ({ rows }) => [...rows.keys()],
    index: ({ rows }) => [...rows.by('n').keys({ prefix: [2] })],
  },
})
const after = {
  changed: 2,
  deleted: false,
  size: 2,
  range: ['changed', 'kept'],
  index: ['changed'],
}

/** Returns a function that stalls the writes to the logs until its own result is called. */
function stallableLogs(t) {
  let stall: Promise<void> | undefined
  const { createSynced } = systemDisk
  t.capture(systemDisk, 'createSynced', async (path) => {
    const file = await createSynced(path)
    const append = file.append.bind(file)
    file.append = (...args) => Promise.resolve(stall).then(() => append(...args))
    return file
  })
  return () => {
    let resume = () => {}
    stall = new Promise((resolve) => {
      resume = resolve
    })
    return resume
  }
}

t.test('with stalled disks, only a query that reads an unsaved row waits', async (t) => {
  const [stall, folder, ports] = [stallableLogs(t), temporaryFolder(t), await portsOfPair()]
  const open = (id) =>
    openServer(t, service, [id, ports], { storage: { folder: join(folder, id), sync: 'always' } })
  const servers = await Promise.all([open('a'), open('b')])
  await soon(Promise.all(servers.map(({ member }) => member.until('paired'))), 'both are paired')
  const writer = await openClient(t, servers)
  // One client's answers keep their order.
  const readers = await Promise.all(
    servers.flatMap((server) =>
      Object.keys(after).map(async (name) => ({ name, client: await openClient(t, [server]) })),
    ),
  )
  const others = await Promise.all(servers.map((server) => openClient(t, [server])))
  await writer.call('fill')

  const resume = stall()
  const changing = writer.call('change')
  const hasChanged = ({ member }) => member.read(({ rows }) => rows.size) === 2
  await eventually(() => servers.every(hasChanged), 'both have the change')
  const answered = []
  const reading = readers.map(({ name, client }) =>
    client.query(name).finally(() => answered.push(name)),
  )
  try {
    for (const client of [...others, ...others]) {
      t.strictSame(await client.query('kept'), [{ n: 1 }, 0])
    }
    t.strictSame(answered, [])
  } finally {
    resume()
  }
  await changing
  t.strictSame(
    await Promise.all(reading),
    readers.map(({ name }) => after[name]),
  )
})
