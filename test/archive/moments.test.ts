// suite: integration, alone
/** Real processes with an archive in a folder and in SeaweedFS. */

import { once } from 'node:events'
import { renameSync, rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import { loadAll } from '#lib/archive/prefetch.js'
import { openStore } from '#lib/archive/stores/open.js'
import { startSeaweed } from '../../benchmarks/support/seaweed.js'
import { startRelay } from '../connectors/tcp-relay.js'
import { temporaryFolder } from '../support/folder.js'
import { ids } from '../support/process-pair.js'
import { eventually, windowOf } from '../support/timing.js'
import { routeMembers } from './network.js'
import { backUp, clientOf, createPair, folderUrl, iso, untilArchive } from './support.js'

const seaweed = await startSeaweed(temporaryFolder(t))
t.teardown(seaweed.end)
t.beforeEach(() => void Object.assign(process.env, seaweed.env))

const stores = {
  async folder(t) {
    const [mount, volume] = [join(temporaryFolder(t), 'mount'), temporaryFolder(t)]
    const setDown = (isDown) => {
      symlinkSync(isDown ? '/dev/null' : volume, `${mount}.new`)
      renameSync(`${mount}.new`, mount)
    }
    setDown(false)
    return { url: `file://${mount}/line-4`, env: {}, setDown }
  },
  async bucket(t) {
    const relay = await startRelay(t, seaweed.port)
    const env = { ...seaweed.env, AWS_ENDPOINT_URL_S3: `http://${relay.address}` }
    const setDown = (isDown) => (isDown ? relay.cut() : Object.assign(relay, { isCut: false }))
    return { url: 's3://archive/line-4', env, setDown }
  },
}

/** Resolves with the pair time of each call, and the time of its answer. */
async function callThroughFaults(t, { url, env, setDown }) {
  const pair = await createPair(t, url, { ...windowOf(1_500), hangAfterMs: 10_000 })
  const setPartition = await routeMembers(t, pair)
  await pair.startWitness()
  await pair.startBoth({ env })
  const [client, calls] = [await clientOf(t, pair), []]
  let isCalling = true
  const calling = (async () => {
    for (; isCalling; await pair.pause(20)) {
      calls.push({ stamp: await client.call('book', calls.length), answeredAt: Date.now() })
    }
  })()
  const moreCalls = (count = calls.length + 10) => eventually(() => calls.length >= count)
  const settle = async () => {
    for (const id of ids) await pair.untilReady(id)
    const now = Date.now()
    await untilArchive(pair, ({ newestAt }) => newestAt >= now)
  }
  const killPrimary = async () => {
    const { primary } = await pair.untilPaired()
    await pair.kill(primary)
    await moreCalls()
    pair.start(primary, { env })
  }
  await settle()
  await killPrimary()
  await settle()

  const from = pair.log.length
  setPartition(true)
  await eventually(() => pair.lines('mode', from).some(({ mode }) => mode === 'solo'))
  await moreCalls()
  setPartition(false)
  await eventually(() => pair.lines('mode', from).at(-1).mode === 'paired')
  await settle()

  setDown(true)
  await eventually(() => pair.faultCodes.includes('ERR_HOTPAIR_ARCHIVE'))
  await killPrimary()
  setDown(false)
  await settle()
  isCalling = false
  await calling
  await untilArchive(pair, ({ state, lagMs }) => state === 'ok' && lagMs === 0)
  await client.close()
  await pair.kill([...ids, 'witness'])
  for (const id of ids) rmSync(pair.diskOf(id), { recursive: true })
  return calls
}

for (const [name, open] of Object.entries(stores)) {
  t.test(`after kills, a partition and an outage, a ${name} restores any moment`, async (t) => {
    const store = await open(t)
    const calls = await callThroughFaults(t, store)
    const [first, last] = [calls[0].stamp, calls.at(-1).stamp]
    for (let round = 0; round < 20; round += 1) {
      const at = Math.round(first + Math.random() * (last - first))
      const { keys, dataAt, err } = await backUp(t, [store.url, '--at', iso(at)])
      t.same(keys, [...calls.filter(({ stamp }) => stamp <= at).keys()], `${iso(at)} ${err}`)
      t.ok(dataAt <= at && calls.slice(keys?.length).every(({ answeredAt }) => answeredAt >= at))
    }
    t.same((await backUp(t, [store.url])).keys, [...calls.keys()], 'the latest state')
  })
}

t.test('a store never replaces an object, and lists more than one page', async (t) => {
  for (const [url, count] of [
    [folderUrl(t), 3],
    ['s3://archive/a%20b/%C3%A4+', 1_003],
  ]) {
    const store = openStore(url)
    const names = Array.from({ length: count }, (_, at) => String(at))
    await loadAll(names, (name) => store.put(`many/${name}`, Buffer.from(name)))
    await store.put('many/1', Buffer.from('other'))
    for (const _ of [1, 2]) await store.remove('many/0')
    t.same(
      [`${Buffer.from(await store.get('many/1'))}`, await store.get('many/0')],
      ['1', undefined],
    )
    t.same((await store.list('many/')).map(({ name }) => name).sort(), names.slice(1).sort())
    t.same(
      [await store.list(''), await store.list('none/')],
      [[{ name: 'many', bytes: 0, modifiedAt: 0 }], []],
    )
  }
})

t.test('wrong credentials and a missing bucket are named', async (t) => {
  t.match(await backUp(t, ['s3://missing/line-4']), { code: 1, err: /NoSuchBucket.*_ARCHIVE\)/ })
  t.match(await backUp(t, ['s3://archive/line-5']), { code: 1, err: /is no archive/ })
  process.env.AWS_SECRET_ACCESS_KEY = 'wrong'
  t.match(await backUp(t, ['s3://archive/line-4']), { code: 1, err: /SignatureDoesNotMatch/ })
})

t.test('a store may lack conditional writes, cut a download short, or quote a key', async (t) => {
  const seen = []
  const server = createServer(({ method, headers }, response) => {
    const fail = (status, code) =>
      response
        .writeHead(status)
        .end(`<Error><Code>${code}</Code><Message>${headers.authorization}</Message></Error>`)
    seen.push(method)
    if (headers['if-none-match']) fail(501, 'NotImplemented')
    else if (method === 'DELETE') fail(403, 'AccessDenied')
    else if (seen.length !== 3) response.end(method === 'GET' ? 'whole' : '')
    else response.writeHead(200, { 'content-length': 5 }).write('wh', () => response.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  process.env.AWS_ENDPOINT_URL_S3 = `http://127.0.0.1:${server.address().port}`
  const store = openStore('s3://archive')
  await store.put('key', Buffer.from('whole'))
  t.same([`${Buffer.from(await store.get('key'))}`, seen], ['whole', ['PUT', 'PUT', 'GET', 'GET']])
  await t.rejects(store.remove('key'), {
    message: /: AccessDenied \(HTTP 403\)$/,
    cause: undefined,
  })
})
