// suite: integration, alone
/** The grid of rows in Chromium, on the status page and on that of `hotpair dev`. */

import { writeFileSync } from 'node:fs'
import t from 'tap'
import { Dev } from '../dev/support.js'
import {
  openBrowser,
  openPage,
  picture,
  waitForText,
  whyNoBrowser,
} from '../operator/page/browser.js'
import { hotpair } from '../support/processes.js'
import { withRows } from '../tables/support.js'
import { openRows, operatorUrlOf } from './support.js'

const markup = '<img src=x onerror=alert(1)>'
const parts = withRows({ indexes: { customer: ['customer'] } })
const lines = Array.from({ length: 120 }, (_, key) =>
  JSON.stringify({ key, row: { customer: `c${key % 40}`, cents: 25 * key, [markup]: markup } }),
).join('\n')
const skip = whyNoBrowser()
const browser = skip ? undefined : await openBrowser()
t.teardown(() => browser?.close())

async function browse(t, page): Promise<void> {
  const shows = (text) => waitForText(page, 'row-grid output', text)
  const textsOf = (selector) => page.locator(`row-grid ${selector}`).allTextContents()
  await shows('Rows 1 to 50. The table has 120.')
  t.strictSame(await textsOf('th'), ['key', 'customer', 'cents', markup])
  for (const [button, text] of [
    ['next', '51 to 100'],
    ['next', '101 to 120'],
    ['previous', '51 to 100'],
  ]) {
    await page.click(`[name=${button}]`)
    await shows(text)
    t.equal(await page.isDisabled('[name=next]'), text.endsWith('120'))
  }
  t.strictSame(await textsOf('tr:first-child td'), ['50', 'c10', '1250', markup])
  await page.fill('[name=prefix]', markup)
  await page.keyboard.press('Enter')
  await shows('cannot be compared')
  await page.selectOption('[name=by]', 'customer')
  await page.check('[name=reverse]')
  await page.fill('[name=prefix]', '["c3"]')
  await page.keyboard.press('Enter')
  await shows('Rows 1 to 3.')
  t.strictSame(await textsOf('td:first-child'), ['83', '43', '3'])
  t.equal(await page.locator('img').count(), 0)
}

t.test('the status page shows rows with the token, if they are open', { skip }, async (t) => {
  const rows = await openRows(t, parts)
  await rows.import('jsonl', lines)
  const closed = await openPage(t, browser, await operatorUrlOf(t, rows.primary, {}))
  await closed.click('summary')
  await waitForText(closed, 'row-grid output', 'operator.rows')
  const token = 'the-token-of-the-operators'
  const page = await openPage(
    t,
    browser,
    await operatorUrlOf(t, rows.standby, { rows: 'read', token }),
  )
  await page.fill('[name=token]', token)
  await page.keyboard.press('Enter')
  await page.click('summary')
  await browse(t, page)
  await picture(page, 'grid')
})

t.test('hotpair dev takes an import, and its grid follows the rows', { skip }, async (t) => {
  const dev = new Dev(
    t,
    `export default { ...${JSON.stringify(parts)}, commands: { remove: ({ rows }, key) => rows.delete(key) } }`,
  )
  await dev.start()
  const page = await openPage(t, browser, dev.url)
  await waitForText(page, 'row-grid output', 'No rows')
  writeFileSync(dev.path('rows.jsonl'), lines)
  t.hasStrict(await hotpair(t, ['import', 'rows', dev.path('rows.jsonl'), '--url', dev.url]), {
    code: 0,
    err: '',
  })
  await browse(t, page)
  await dev.post('dev/kill')
  await dev.post('commands/remove', 43)
  await waitForText(page, 'row-grid output', 'Rows 1 to 2. The table has 119.')
  await picture(page, 'dev-grid')
  const headers = { origin: 'http://localhost:5173' }
  t.equal((await fetch(`${dev.url}/rows?table=rows`, { headers })).status, 403)
})
