// suite: integration, alone
/** The page's token prompt, and its fallback when operator servers stop responding. */

import type { Browser } from 'playwright-core'
import t from 'tap'
import { openServedPair, token } from '../support.js'
import {
  openBrowser,
  openPage,
  picture,
  waitForRole,
  waitForText,
  whyNoBrowser,
} from './browser.js'

t.test('contact', { skip: whyNoBrowser() }, async (t) => {
  const browser: Browser = await openBrowser()
  t.teardown(() => browser.close())

  await t.test('prompts for a token, keeps it in the tab, and reports a wrong one', async (t) => {
    const { a } = await openServedPair(t, { token })
    const page = await openPage(t, browser, a.url)
    await waitForText(page, '#ask-token', 'Enter the operator token')
    t.equal(await page.textContent('#answer'), 'Loading…', 'nothing is shown before')
    await page.fill('#ask-token input', 'not the right one')
    await page.keyboard.press('Enter')
    await waitForText(page, '#ask-token', 'This token is wrong')
    await picture(page, 'wrong-token')
    await page.fill('#ask-token input', token)
    await page.keyboard.press('Enter')
    await waitForRole(page, 'a', 'primary')
    await page.reload()
    await waitForRole(page, 'a', 'primary')
    t.equal(await page.isVisible('#ask-token'), false, 'it is known after a reload')
    t.equal(await page.evaluate('localStorage.length + document.cookie.length'), 0)
    const other = await openPage(t, browser, a.url)
    await waitForText(other, '#ask-token', 'Enter the operator token')
  })

  await t.test('shows since when the members have been unreachable', async (t) => {
    const { a, b } = await openServedPair(t)
    const page = await openPage(t, browser, a.url)
    await waitForRole(page, 'b', 'standby')
    await a.close()
    await waitForText(page, '#contact', 'Member a, which served this page, has not responded since')
    await b.close()
    await waitForText(page, '#contact', 'Neither member responds.')
    t.match(
      await page.textContent('#reason'),
      /^No status has been received since \d\d:\d\d:\d\d\.$/,
    )
    t.equal(await page.isDisabled('#switch'), true)
    await picture(page, 'nobody')
  })
})
