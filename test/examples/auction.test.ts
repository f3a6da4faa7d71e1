// suite: integration, timed
/** examples/auction in Chromium. The page and each member have an origin of their own. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import {
  openBrowser,
  openPage,
  picture,
  waitForText,
  whyNoBrowser,
} from '../operator/page/browser.js'
import { startProgram } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const main = fileURLToPath(new URL('../../examples/auction/main.js', import.meta.url))
const markup = '<img src=x onerror=fail()>'

/** In the page: records the top row of each update, and what an `EventSource` gets from `url`. */
function record(url: string): void {
  globalThis.seen = { rows: [], messages: [], opens: 0 }
  new MutationObserver(() => {
    seen.rows.push(Number(document.querySelector('td').textContent))
  }).observe(document.querySelector('tbody'), { childList: true })
  const source = new EventSource(`${url}/watch/bids?query=latest&args=1`)
  source.onopen = () => seen.opens++
  source.onmessage = ({ data }) => seen.messages.push(JSON.parse(data).event?.number ?? 'state')
}

/** In the page: submits one bid after the other until `isDone`, and returns the notices. */
async function keepBidding(): Promise<string[]> {
  const notice = document.querySelector('#notice')
  const notices = []
  while (!globalThis.isDone) {
    document.querySelector('#amount').value = 10 * (notices.length + 1)
    document.querySelector('button').click()
    while (notice.textContent === 'Bidding…')
      await new Promise((resolve) => setTimeout(resolve, 10))
    notices.push(notice.textContent)
  }
  return notices
}

t.test('the auction', { skip: whyNoBrowser(), timeout: 300_000 }, async (t) => {
  const port = await freePorts(8, [])
  const [site, a, b, otherSite] = [0, 1, 2, 7].map((offset) => `http://127.0.0.1:${port + offset}`)
  const browser = await openBrowser()
  t.teardown(() => browser.close())
  const auction = startProgram(t, main, [String(port)])
  const printed = (text: string) => eventually(() => auction.out.includes(text), text)
  const enter = async (key: string, ...lines: string[]) => {
    auction.out = ''
    auction.child.stdin.write(`${key}\n`)
    await Promise.all(lines.map(printed))
  }
  await printed('is standby')
  // The page uses a, so that is the member to kill.
  if (auction.out.includes('a is standby')) await enter('s', 'a is primary', 'b is standby')

  const page = await openPage(t, browser, site)
  await waitForText(page, '#leader', 'No bids yet')
  await page.evaluate(record, a)
  await page.waitForFunction('seen.messages.length > 0')
  await page.getByLabel('Your name').fill(markup)
  const bidding = page.evaluate(keepBidding)
  const moreBids = async () =>
    page.waitForFunction(`seen.rows.length > ${await page.evaluate('seen.rows.length + 3')}`)
  await moreBids()
  await enter('k', 'a is down', 'b is primary', 'a is standby')
  await waitForText(page, '#primary', 'Member b')
  await moreBids()
  await enter('s', 'a is primary', 'b is standby')
  await waitForText(page, '#primary', 'Member a')
  await moreBids()
  await page.evaluate('globalThis.isDone = true')

  const notices = await bidding
  const count = notices.length
  const numbers = notices.map((_, at) => at + 1)
  t.same(
    notices,
    numbers.map((number) => `Bid ${number} is yours.`),
    'each bid runs once',
  )
  await page.waitForFunction(`seen.rows.includes(${count}) && seen.messages.includes(${count})`)
  const { rows, messages, opens } = await page.evaluate('seen')
  t.same(
    rows,
    numbers.filter((number) => rows.includes(number)),
    'the page never repeats or goes back',
  )
  t.same(
    (await page.locator('td:first-child').allTextContents()).map(Number),
    numbers.slice(-8).reverse(),
  )
  t.same(messages, ['state', ...numbers], 'an EventSource gets each bid once')
  t.ok(opens > 1, 'although it had to reconnect')
  t.equal(await page.textContent('#leader'), `by ${markup}`)
  t.equal(await page.locator('img').count(), 0, 'a name stays text')

  const table = await page.textContent('tbody')
  await page.reload()
  await waitForText(page, '#leader', markup)
  t.equal(await page.textContent('tbody'), table, 'a new viewer sees the same')
  await page.getByLabel('Your name').fill('Paddle 7')
  await page.keyboard.press('Enter')
  await waitForText(page, '#notice', `at least €${(10 * count + 1).toLocaleString('en')}.`)
  await picture(page, 'auction')
  await page.setViewportSize({ width: 360, height: 700 })
  await page.emulateMedia({ colorScheme: 'dark' })
  await picture(page, 'auction-phone')
  t.equal(await page.evaluate('document.documentElement.scrollWidth'), 360, 'it fits a phone')

  const other = createServer((_request, response) => response.end('another site'))
  t.teardown(() => other.close().closeAllConnections())
  await once(other.listen(port + 7, '127.0.0.1'), 'listening')
  await page.goto(otherSite)
  const outcomes = await page.evaluate((url) => {
    const source = new EventSource(`${url}/watch/bids`)
    // Without headers there is no preflight, so only the member can stop this bid.
    const request = { method: 'POST', body: '{"bidder":"other","euros":1000000}' }
    return Promise.all([
      fetch(`${url}/commands/bid`, request).catch(({ name }) => name),
      new Promise((resolve) => {
        source.onopen = source.onerror = ({ type }) => resolve(type)
      }),
    ])
  }, b)
  t.same(outcomes, ['TypeError', 'error'], 'an unlisted origin is refused')
  const { result } = await (await fetch(`${b}/queries/latest?args=1`)).json()
  t.equal(result[0].number, count, 'and its bid has not run')

  auction.child.kill()
  t.equal((await auction.ended).err, '', 'the members end with their parent')
})
