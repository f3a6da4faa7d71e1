// suite: integration, alone
/** What real stores and file systems do differently, shown by a bucket on loopback. */

import dns from 'node:dns'
import { once } from 'node:events'
import { readdirSync, writeFileSync } from 'node:fs'
import files from 'node:fs/promises'
import { createServer } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { openRetryingStore, openStore } from '#lib/archive/stores/open.js'
import { temporaryFolder } from '../support/folder.js'
import { awsVariables, backUp, folderUrl, listArchive } from './support.js'

const url = 's3://bucket/line-4'
const kept = openStore(new URL('../../../test/kept/archive-1', import.meta.url).href)
const failure = (message: RegExp) => ({ code: 'ERR_HOTPAIR_ARCHIVE', message })

for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name]

/** No other name is resolved. */
let hosts: string[] = []
const lookups: string[] = []
dns.lookup = (name, options, done = options) => {
  const address = '127.0.0.1'
  lookups.push(name)
  if (name !== address && !hosts.includes(name))
    process.nextTick(done, Object.assign(new Error(name), { code: 'ENOTFOUND' }))
  else process.nextTick(done, null, options.all ? [{ address, family: 4 }] : address, 4)
}

async function listing(folder: string): Promise<string> {
  const rows = (await kept.list(folder.slice('line-4/'.length))).map(
    ({ name, bytes, modifiedAt }) =>
      modifiedAt === 0
        ? `<CommonPrefixes><Prefix>${folder}${name}/</Prefix></CommonPrefixes>`
        : `<Contents><Key>${folder}${name}</Key><Size>${bytes}</Size></Contents>`,
  )
  return `<ListBucketResult><IsTruncated>false</IsTruncated>${rows.join('')}</ListBucketResult>`
}

/** Serves the kept archive, and discards writes. `answer` may return a status and a body or code, or `'cut'`. */
async function startBucket(t, host = '127.0.0.1') {
  const bucket = { requests: [], answer: (_request) => undefined, endpoint: '', close: () => {} }
  const server = createServer(async ({ method, headers, url: target }, response) => {
    const { pathname, searchParams } = new URL(target, 'http://store')
    const [, accessKey] = /Credential=([^/]+)/.exec(headers.authorization)
    const isVirtual = headers.host.startsWith('bucket.')
    const isList = searchParams.has('list-type')
    const request = { method, pathname, accessKey, isVirtual, isList }
    bucket.requests.push(request)
    const answer = bucket.answer(request)
    if (answer === 'cut') return response.destroy()
    if (answer) {
      const [status, text] = answer
      const body = /^\w+$/.test(text) ? `<Error><Code>${text}</Code></Error>` : text
      return response.writeHead(status).end(body)
    }
    if (isList) return response.end(await listing(searchParams.get('prefix')))
    response.end(method === 'GET' ? await kept.get(pathname.split('/line-4/')[1]) : '')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  bucket.close = () => server.close().closeAllConnections()
  t.teardown(bucket.close)
  bucket.endpoint = `http://${host}:${server.address().port}`
  // The SDK's own attempts would only add their waits.
  Object.assign(process.env, awsVariables(bucket.endpoint), { AWS_MAX_ATTEMPTS: '1' })
  hosts = [host]
  lookups.length = 0
  return bucket
}

t.test('refused credentials are read again from their file', async (t) => {
  for (const refusal of [
    [400, 'ExpiredToken'],
    [403, 'InvalidAccessKeyId'],
    [403, 'AccessDenied'],
  ]) {
    const bucket = await startBucket(t)
    const path = join(temporaryFolder(t), 'credentials')
    const issue = (key) =>
      writeFileSync(path, `[default]\naws_access_key_id = ${key}\naws_secret_access_key = fake\n`)
    Object.assign(process.env, { AWS_ACCESS_KEY_ID: '', AWS_SHARED_CREDENTIALS_FILE: path })
    const store = openStore(url)
    const put = () => store.put('key', Buffer.from('text'))
    await t.rejects(put(), failure(/no credentials were found/))
    issue('first')
    await put()
    bucket.answer = ({ accessKey }) => accessKey === 'first' && refusal
    await t.rejects(put(), failure(new RegExp(refusal[1])))
    issue('second')
    await put()
    t.same(
      bucket.requests.map(({ accessKey }) => accessKey),
      ['first', 'first', 'first', 'second'],
    )
  }
})

const allBuckets = [200, '<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>']
const styles = {
  both: { hasNames: true, answer: () => undefined },
  'only bucket.host': {
    hasNames: true,
    answer: ({ isVirtual }) => !isVirtual && [403, 'SecondLevelDomainForbidden'],
  },
  'only host/bucket': { hasNames: false, answer: () => undefined },
  'only host/bucket, under any name': {
    hasNames: true,
    answer: ({ isVirtual, isList }) => isVirtual && isList && allBuckets,
  },
}

for (const source of ['variable', 'profile']) {
  for (const [name, { hasNames, answer }] of Object.entries(styles)) {
    const startStore = async (t) => {
      const bucket = await startBucket(t, 'store.test')
      if (hasNames) hosts.push('bucket.store.test')
      if (source === 'variable') return bucket
      const path = join(temporaryFolder(t), 'config')
      writeFileSync(path, `[default]\nendpoint_url = ${bucket.endpoint}\n`)
      Object.assign(process.env, { AWS_ENDPOINT_URL_S3: '', AWS_CONFIG_FILE: path })
      return bucket
    }
    t.test(`a store that takes ${name} is reached by a ${source}`, async (t) => {
      const bucket = await startStore(t)
      const store = openStore(url)
      const put = () => store.put('key', Buffer.from('text'))
      bucket.answer = (request) => answer(request) || [404, 'NoSuchBucket']
      await t.rejects(put(), failure(/NoSuchBucket/))
      bucket.answer = answer
      await put()
      // Where both work, the style is that of release 0.5.0.
      const isVirtual = name === 'both' ? source === 'profile' : name === 'only bucket.host'
      t.same(
        bucket.requests.filter(({ isList }) => !isList).map(({ pathname }) => pathname),
        [isVirtual ? '/line-4/key' : '/bucket/line-4/key'],
      )
    })
  }
}

t.test('a host name without a dot gets no name of a bucket before it', async (t) => {
  const bucket = await startBucket(t, 'store')
  bucket.answer = () => [403, 'AccessDenied']
  await t.rejects(openStore(url).list(''), failure(/AccessDenied/))
  t.notOk(lookups.includes('bucket.store'))
})

t.test('status 404 for a deletion is a success, unless the bucket is missing', async (t) => {
  const bucket = await startBucket(t)
  const store = openStore(url)
  for (const code of ['NoSuchKey', '']) {
    bucket.answer = ({ isList }) => !isList && [404, code]
    await t.resolves(store.remove('key'))
  }
  for (const code of ['NoSuchBucket', '']) {
    bucket.answer = () => [404, code]
    await t.rejects(store.remove('key'), failure(/HTTP 404/))
  }
})

/** Its waits take no time. */
function openWithoutWaits() {
  const seen = { now: 0, reasons: [] }
  const clock = {
    now: () => seen.now,
    setTimer(ms, fire) {
      seen.now += ms
      setImmediate(fire)
    },
  }
  const store = openRetryingStore(url, { clock, onRetry: (reason) => seen.reasons.push(reason) })
  return { store, seen }
}

t.test('a failure that may pass is repeated, for a bounded time', async (t) => {
  const bucket = await startBucket(t)
  for (const answer of [
    [503, 'SlowDown'],
    [502, '<html>Bad Gateway<hr></html>'],
    [429, 'TooManyRequests'],
    [400, 'RequestTimeout'],
    'cut',
  ]) {
    const { store, seen } = openWithoutWaits()
    bucket.answer = () => seen.now < 10_000 && answer
    if (answer === 'cut') {
      await t.rejects(openWithoutWaits().store.list(''), failure(/ECONNRESET/))
      bucket.answer = ({ isList }) => !isList && seen.now < 10_000 && answer
      await store.list('')
    }
    t.same(Buffer.from(await store.get('archive.json')), await kept.get('archive.json'))
    t.equal(seen.reasons.length, 1, `${answer}`)
  }
  const { store, seen } = openWithoutWaits()
  bucket.answer = () => [503, 'SlowDown']
  await t.rejects(store.list(''), failure(/SlowDown/))
  t.equal(Math.floor(seen.now / 10_000), 12)
})

t.test('a wrong bucket, key or endpoint is not tried again', async (t) => {
  const bucket = await startBucket(t)
  const failsAtOnce = async (message) => {
    const { store, seen } = openWithoutWaits()
    await t.rejects(store.list(''), failure(message))
    t.same(seen, { now: 0, reasons: [] })
  }
  for (const answer of [
    [404, 'NoSuchBucket'],
    [403, 'SignatureDoesNotMatch'],
    [501, 'NotImplemented'],
  ]) {
    bucket.answer = () => answer
    await failsAtOnce(new RegExp(answer[1]))
  }
  bucket.close()
  await failsAtOnce(/ECONNREFUSED/)
  process.env.AWS_ENDPOINT_URL_S3 = 'http://misspelled.test'
  await failsAtOnce(/ENOTFOUND/)
})

t.test('both commands outlast an outage, and say so on standard error', async (t) => {
  const bucket = await startBucket(t)
  const commands = [() => backUp(t, [url]), () => listArchive(url, '--json', '--minutes', '1')]
  for (const run of commands) {
    let refusals = 2
    bucket.answer = ({ pathname }) =>
      pathname.endsWith('.log') && refusals-- > 0 && [503, 'SlowDown']
    const { code, out, err } = await run()
    t.match([code, JSON.parse(out), err], [0, Object, /^hotpair: warning: .*SlowDown.*\n$/])
  }
})

t.test("an archive on the member's file system leaves inodes, if that counts them", async (t) => {
  const { statfs } = files
  t.teardown(() => Object.assign(files, { statfs }) && syncBuiltinESMExports())
  for (const [total, ffree, isWritten] of [
    [1_000_000, 5_000, true],
    [1_000_000, 4_000, false],
    [100, 60, true],
    [100, 40, false],
    [0, 0, true],
    [1_000_000, 0, true],
  ]) {
    files.statfs = async () => ({ bavail: 2 ** 30, bsize: 4_096, files: total, ffree })
    syncBuiltinESMExports()
    const archive = folderUrl(t)
    const put = openStore(archive, temporaryFolder(t)).put('log/piece', Buffer.alloc(1))
    await (isWritten ? put : t.rejects(put, failure(/inodes/)))
    t.same(readdirSync(fileURLToPath(archive)), isWritten ? ['log'] : [], `${ffree} of ${total}`)
  }
})
