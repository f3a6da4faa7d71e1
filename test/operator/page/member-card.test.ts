// suite: integration, alone
/** What the member cards show, also for a member that reports only the keys of release 0.1.0. */

import type { MemberStatus, PairStatus } from 'hotpair/operator'
import t from 'tap'
import { night, pairOf, service } from '../../cli/statuses.js'
import { openServedPair } from '../support.js'
import { openBrowser, openPage, waitForText, whyNoBrowser } from './browser.js'

t.test('member cards', { skip: whyNoBrowser() }, async (t) => {
  const browser = await openBrowser()
  t.teardown(() => browser.close())
  const { a, b, first } = await openServedPair(t)

  await t.test('show the HTTP addresses and the throughput of a real pair', async (t) => {
    const page = await openPage(t, browser, a.url)
    const inputs = setInterval(() => void first.receive(Buffer.from('x')).catch(() => {}), 20)
    t.teardown(() => clearInterval(inputs))
    for (const [member, { url }] of Object.entries({ a, b })) {
      await waitForText(page, `#member-${member} .addresses`, url)
      await waitForText(page, `#member-${member} [data-is=throughput]`, /^[1-9]\d*$/)
    }
    await page.waitForSelector('#throughput canvas')
  })

  await t.test('show link addresses and times, as far as they are reported', async (t) => {
    const addresses = { a: ['10.0.0.1:7400'], b: ['10.0.0.2:7400', '[fd00::2]:7400'] }
    const current: Partial<MemberStatus> = { addresses, modeSince: night - 60_000 }
    let json: PairStatus = pairOf(current)
    const page = await openPage(t, browser, a.url, { timezoneId: 'UTC' })
    await page.route('**/status', (route) => route.fulfill({ json }))
    await waitForText(page, '#pair', 'line-4')
    const summary = '#member-a [data-is=summary]'
    const primarySince = 'Primary since 03:10:00: takeover after the peer hung'
    t.equal(await page.textContent(summary), `Paired since 03:14:00\n${primarySince}`)
    const listed = (member: string) => page.locator(`#member-${member} .addresses li`)
    t.same(await listed('a').allTextContents(), [...addresses.a, a.url])
    t.same(await listed('b').allTextContents(), [...addresses.b, json.peer], 'known from the peer')

    json = { ...pairOf(), pair: 'old' }
    await waitForText(page, '#pair', 'old')
    t.equal(await page.textContent(summary), `Paired\n${primarySince}`)
    t.same(await listed('a').allTextContents(), [a.url])
  })

  await t.test('are followed by the service, whose names stay text', async (t) => {
    const page = await openPage(t, browser, a.url, { viewport: { width: 320, height: 700 } })
    await waitForText(page, '#pair', 'test')
    t.ok(await page.isHidden('#service'))
    const problems = [{ kind: 'service-certificate-invalid', member: 'a', message: '' }]
    const json = pairOf({ service, problems, readiness: { isReady: false, because: 'expired' } })
    await page.route('**/status', (route) => route.fulfill({ json }))
    await page.waitForSelector('#service')
    const cells = await page.locator('#calls tbody tr > *').allTextContents()
    t.same(cells, ['command <b>"\\', '200', '3', '2.5 ms', '≤ 10 ms'])
    t.equal(await page.evaluate('document.documentElement.scrollWidth'), 320)
    t.ok(await page.isEnabled('#switch'), 'a switchover remedies the certificate')
    const parts = ['#member-b header', '#calls', '#connections', '#member-a [data-is=epoch]']
    const tops = await Promise.all(
      parts.map(async (each) => (await page.locator(each).boundingBox()).y),
    )
    t.same(
      tops,
      tops.toSorted((one, other) => one - other),
      'calls come before epochs',
    )
  })

  await t.test('call a peer unreachable only without its heartbeats', async (t) => {
    const page = await openPage(t, browser, a.url)
    const json = pairOf()
    json.members.b = { unseen: 'no address' }
    await page.route('**/status', (route) => route.fulfill({ json }))
    await waitForText(page, '#member-b [data-is=role]', 'Running')
    json.members.a.peer = { ...json.members.a.peer, condition: 'unreachable' }
    await t.resolves(waitForText(page, '#member-b [data-is=role]', 'Unreachable'))
  })
})
