// suite: integration, alone
/**
 * The page in a browser, against the demo's pair. Switchovers and failures must leave the output
 * stream intact.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Browser } from 'playwright-core'
import t from 'tap'
import type { RunResult } from '../../../examples/demo/judge.js'
import { flights, loadRecords } from '../../../examples/demo/records.js'
import { run } from '../../../examples/demo/run.js'
import { type ServedPair, slowPace } from '../../../examples/demo/serving.js'
import { timing } from '../../support/timing.js'
import {
  openBrowser,
  openPage,
  picture,
  waitForRole,
  waitForText,
  whyNoBrowser,
} from './browser.js'

// Members are processes of their own: what the test runner loads into its children is not theirs.
process.env['NODE_OPTIONS'] = ''
const skip = whyNoBrowser()

interface Show extends ServedPair {
  /** Ends the stream and has it judged. */
  readonly end: () => Promise<RunResult>
}

async function openShow(log: string[], signal: AbortSignal): Promise<Show> {
  const enough = new AbortController()
  let onOpen: (stage: ServedPair) => void = () => {}
  const opened = new Promise<ServedPair>((resolve) => {
    onOpen = resolve
  })
  const until = async (stage: ServedPair) => {
    onOpen(stage)
    while (!enough.signal.aborted) await sleep(20, undefined, { signal })
  }
  // Beside a browser on two processors a member may stand still for a second: that is no death.
  const times = { heartbeatMs: 100, windowMs: timing.windowMs, hangAfterMs: 10_000 }
  const stream = { records: loadRecords(flights()), expected: undefined, rate: 50, seed: 1 }
  const settings = { ...stream, ...times, faults: [], pace: slowPace, serving: { until } }
  const running = run(settings, (line) => log.push(line), signal)
  const stage = await Promise.race([opened, running.then(() => undefined)])
  if (stage === undefined) throw new Error(`no pair was opened: ${log.join('\n')}`)
  const end = () => {
    enough.abort()
    return running
  }
  return { ...stage, end }
}

/** When the page shows the role, by its own clock. */
const whenPrimary = (member: string) => `new Promise((resolve) => {
  const card = document.querySelector('#member-${member}')
  const look = () => card.dataset.role === 'primary' && resolve(Date.now())
  new MutationObserver(look).observe(card, { attributes: true })
  look()
})`

t.test('a pair on the page', { skip }, async (t) => {
  const log: string[] = []
  const giveUp = new AbortController()
  const browser: Browser = await openBrowser()
  t.teardown(async () => {
    if (!t.passing()) t.comment(log.join('\n'))
    giveUp.abort(new Error('the test is over'))
    await browser.close()
  })
  const show = await openShow(log, giveUp.signal)
  const { pages, members } = show
  const paired = () => members.until(() => members.isPaired, 'paired', giveUp.signal)
  await paired()

  await t.test(
    'shows both members, the primary, and whether the standby could take over',
    async (t) => {
      const page = await openPage(t, browser, pages.a)
      const primary = members.primary?.member ?? 'a'
      const standby = primary === 'a' ? 'b' : 'a'
      await waitForRole(page, primary, 'primary')
      await waitForRole(page, standby, 'standby')
      await waitForText(page, `#member-${standby} .role`, 'Standby')
      await waitForText(page, '#answer', `Yes, member ${standby} would take over`)
      await waitForText(page, '#list', 'paired with a standby')
      const frame = `#member-${primary} [data-is=frame]`
      const before = (await page.textContent(frame)) ?? ''
      await page.locator(frame, { hasNotText: before }).waitFor()
      await page.waitForSelector('#round-trip canvas')
      t.equal(await page.title(), `demo: Yes, member ${standby} would take over`)
      await picture(page, 'light')
      await page.emulateMedia({ colorScheme: 'dark' })
      await picture(page, 'dark')
    },
  )

  await t.test('fits a phone', async (t) => {
    for (const width of [320, 390, 768]) {
      const page = await openPage(t, browser, pages.a, { viewport: { width, height: 800 } })
      await page.waitForSelector('#round-trip canvas')
      await waitForText(page, '#list', 'paired with a standby')
      t.equal(await page.evaluate('document.documentElement.scrollWidth'), width, `${width} wide`)
      if (width === 390) await picture(page, 'phone')
      await page.close()
    }
  })

  await t.test('switches over by clicks', async (t) => {
    const page = await openPage(t, browser, pages.a)
    const next = members.primary === members.a ? 'b' : 'a'
    await page.click('#switch')
    await waitForText(page, '#switchover [data-is=preview]', `would hand over to member ${next}`)
    t.equal(members.primary?.member === next, false, 'nothing was done yet')
    await page.fill('#switchover input', 'new fans')
    await picture(page, 'switchover')
    await page.click('text=Switch over now')
    await page.waitForSelector('#switchover[data-result=done]')
    await waitForText(page, '#switchover [data-is=result]', `Member ${next} is primary`)
    await page.click('#switchover >> text=Close')
    await waitForRole(page, next, 'primary')
    await waitForText(
      page,
      '#announcement',
      `Member ${next} is primary`.replace('Member b', 'member b'),
    )
    await waitForText(page, '#list', 'switchover requested by 127.0.0.1: new fans')
  })

  await t.test('switches over by the keyboard alone', async (t) => {
    await paired()
    const page = await openPage(t, browser, pages.b)
    const next = members.primary === members.a ? 'b' : 'a'
    await page.waitForSelector('#switch:enabled')
    await page.keyboard.press('Tab')
    t.equal(await page.evaluate('document.activeElement.id'), 'switch', 'the first stop')
    await page.keyboard.press('Enter')
    await page.waitForSelector('[data-is=submit]:enabled')
    await page.keyboard.type('by hand')
    await page.keyboard.press('Enter')
    await page.waitForSelector('#switchover[data-result=done]')
    await page.keyboard.press('Enter')
    await page.waitForSelector('#switchover', { state: 'hidden' })
    await waitForRole(page, next, 'primary')
  })

  for (const isHome of [false, true]) {
    const name = isHome ? 'falls back to the peer when its own member dies' : 'shows a takeover'
    await t.test(name, async (t) => {
      await paired()
      const victim = members.primary ?? members.a
      const successor = members.peerOf(victim)
      const page = await openPage(t, browser, pages[isHome ? victim.member : successor.member])
      await waitForRole(page, victim.member, 'primary')
      await waitForText(page, '#answer', `Yes, member ${successor.member} would take over`)
      const seen = page.evaluate<number>(whenPrimary(successor.member))
      const at = Date.now()
      victim.child?.kill('SIGKILL')
      const seenAt = await seen
      t.comment(`seen ${seenAt - at} ms after the death of the primary`)
      await waitForText(page, '#list', /took over in at most .* from its last heartbeat/)
      await waitForText(page, '#list .phases', 'reconcile')
      await waitForText(page, '#answer', 'No, the service would stop')
      const lost = `Member ${victim.member}, which served this page, has not responded since`
      if (isHome) await waitForText(page, '#contact', lost)
      await picture(page, isHome ? 'own-member-dead' : 'takeover')
      // It is started again, and the page sees that, too.
      await waitForRole(page, victim.member, 'standby')
      await waitForText(page, '#answer', `Yes, member ${victim.member} would take over`)
      // Its operator server may respond a moment later than its peer's.
      await page.waitForSelector('#contact', { state: 'hidden' })
    })
  }

  const { lost, duplicated, reordered, identical, problems, takeovers } = await show.end()
  const verdict = { lost, duplicated, reordered, identical, problems }
  const perfect = { lost: 0, duplicated: 0, reordered: 0, identical: true, problems: [] }
  t.same(verdict, perfect, 'the stream shows nothing of it')
  t.equal(takeovers.length, 2)
})
