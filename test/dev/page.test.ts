// suite: integration, alone
/** The page of `hotpair dev` in Chromium, and who may use its port. */

import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { connect } from 'node:net'
import t from 'tap'
import {
  openBrowser,
  openPage,
  picture,
  waitForText,
  whyNoBrowser,
} from '../operator/page/browser.js'
import { Dev } from './support.js'

const markup = '<img src=x onerror=alert(1)>'
const source = `export default {
  strict: true,
  init: () => ({ seats: new Map() }),
  commands: { book: ({ seats }, { seat }, ctx) => (seats.set(seat, ctx.caller), { seat }) },
  queries: { '${markup}': ({ seats }) => seats.size },
}`
const dev = new Dev(t, source)
await dev.start()
const skip = whyNoBrowser()
const browser = skip ? undefined : await openBrowser()
t.teardown(() => browser?.close())

t.test('requests from other sites and host names are refused', async (t) => {
  const statusOf = async (line, headers) => {
    const [method, path] = line.split(' ')
    const [response] = await once(request(dev.url + path, { method, headers }).end(), 'response')
    return response.resume().statusCode
  }
  for (const headers of [
    { origin: 'https://other.example' },
    { origin: 'http://localhost.other.example' },
    { origin: 'null' },
    { 'sec-fetch-site': 'cross-site' },
    { host: 'other.example', origin: 'http://other.example' },
  ]) {
    for (const line of ['GET /dev/status', 'POST /dev/kill', 'POST /commands/book', 'GET /watch/a'])
      t.equal(await statusOf(line, headers), 403, `${line} ${Object.values(headers)}`)
  }
  t.equal(await statusOf('GET /dev/reset', {}), 404)
  const elsewhere = connect(Number(new URL(dev.url).port), '127.0.0.2')
  await t.rejects(once(elsewhere, 'connect'), { code: 'ECONNREFUSED' })
})

t.test('another local page may call the service, and nothing else', { skip }, async (t) => {
  const site = createServer((_, response) => response.end('site')).listen(0, '127.0.0.1')
  t.teardown(() => site.close().closeAllConnections())
  await once(site, 'listening')
  const page = await openPage(t, browser, `http://localhost:${site.address().port}`)
  const send = (path, init) =>
    page.evaluate(
      ([url, init]) =>
        fetch(url, init).then(
          ({ status }) => status,
          () => 'blocked',
        ),
      [dev.url + path, init],
    )
  const headers = { authorization: 'Bearer bob' }
  t.equal(await send('/commands/book', { method: 'POST', headers, body: '{"seat":"4A"}' }), 200)
  t.equal(await send('/dev/status', {}), 'blocked')
  for (const path of ['/dev/kill', '/dev/reset'])
    await send(path, { method: 'POST', mode: 'no-cors' })
  t.same(
    (await dev.status()).log.map(({ type }) => type),
    ['loaded'],
  )
  t.match((await fetch(dev.url)).headers.get('content-security-policy'), "frame-ancestors 'none'")
})

t.test('the page calls, shows the state and errors, and kills the primary', { skip }, async (t) => {
  const page = await openPage(t, browser, dev.url)
  const run = async (label, args, expected) => {
    await page.selectOption('#name', { label })
    await page.fill('#args', args)
    await page.click('text="Run"')
    await waitForText(page, '#result', expected)
  }
  await page.fill('#caller', 'ann')
  await run('book', '{seat: 1}', 'ERR_HOTPAIR_ARGUMENTS')
  await run('book', JSON.stringify({ seat: markup }), markup)
  await waitForText(page, '#state', `'${markup}' => 'ann'`)
  await page.click('text="Kill the primary"')
  await waitForText(page, '#role-b', 'b is primary')
  await run(markup, '', /^2$/)
  await waitForText(page, '#role-a', 'a is standby')
  await dev.save(`throw new Error('${markup}')`)
  await waitForText(page, '#problem', markup)
  await picture(page, 'dev')
  t.equal(await page.locator('img').count(), 0)
  await dev.stop('SIGINT')
  await waitForText(page, '#problem', 'not running')
})
