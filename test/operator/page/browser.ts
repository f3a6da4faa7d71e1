/** Headless Chromium and helpers for page tests. Screenshots are saved in `.tap/page`. */

import { existsSync, mkdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import type { Test } from 'tap'

const executablePath = '/usr/bin/chromium-headless-shell'
const pictures = fileURLToPath(new URL('../../../../.tap/page/', import.meta.url))

/** Only guards against a hang; on an idle machine each wait takes about a second. */
const timeoutMs = 30_000

/** Why the tests cannot run, for tap's `skip`; where CI is set they have to. */
export function whyNoBrowser(): string | false {
  if (existsSync(executablePath) || process.env['CI']) return false
  return `${executablePath} is missing: apt-get install chromium-headless-shell`
}

export function openBrowser(): Promise<Browser> {
  // Its sandbox needs a user that is not root; it sees nothing here but our own page. Without the
  // process that would draw by a graphics card the first picture comes seconds earlier.
  const args = ['--no-sandbox', '--disable-dev-shm-usage', '--disable-gpu']
  return chromium.launch({ executablePath, args })
}

/** Opens `url`; a script that throws, or is refused by the page's own policy, fails the test. */
export async function openPage(
  t: Test,
  browser: Browser,
  url: string,
  options: BrowserContextOptions = {},
): Promise<Page> {
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, ...options })
  page.setDefaultTimeout(timeoutMs)
  t.teardown(async () => {
    // The page's text explains a failure better than the selector that timed out.
    if (!t.passing() && !page.isClosed()) t.comment(await page.evaluate('document.body.innerText'))
    await page.close()
  })
  page.on('pageerror', (error) => t.fail(`the page threw: ${error.message}`))
  page.on('console', (message) => {
    if (/content security policy/i.test(message.text())) t.fail(message.text())
  })
  await page.goto(url)
  return page
}

export async function picture(page: Page, name: string): Promise<void> {
  mkdirSync(pictures, { recursive: true })
  await page.screenshot({ path: `${pictures}${name}.png`, fullPage: true })
}

/** Waits until member `member` has this role on the page. */
export async function waitForRole(page: Page, member: 'a' | 'b', role: string): Promise<void> {
  await page.waitForSelector(`#member-${member}[data-role=${role}]`)
}

/** Waits until `selector` has a text that contains `text`. */
export async function waitForText(
  page: Page,
  selector: string,
  text: string | RegExp,
): Promise<void> {
  await page.locator(selector, { hasText: text }).first().waitFor()
}
