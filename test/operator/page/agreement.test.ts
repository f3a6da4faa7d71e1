// suite: integration, timed
/**
 * After each kind of fault, `/status` of both members, `/metrics`, `/events`, the commands `status`
 * and `events`, and the page must agree. The members are real processes and receive real signals.
 */

import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import { type Entry, isSeen, type PairStatus } from 'hotpair/operator'
import type { Page } from 'playwright-core'
import t, { type Test } from 'tap'
import { ProcessPair } from '../../support/process-pair.js'
import { hotpair } from '../../support/processes.js'
import { eventually, shortTiming } from '../../support/timing.js'
import { openBrowser, openPage, waitForRole, whyNoBrowser } from './browser.js'

const skip = whyNoBrowser()

const program = fileURLToPath(new URL('../../process/programs/idle.js', import.meta.url))
const names = ['a', 'b'] as const
type Name = (typeof names)[number]

const urlOf = (pair: ProcessPair, name: Name) => `http://${pair.operator[name]}`

/** Resolves when every running member reports these roles and the pair has settled. */
async function untilRoles(pair: ProcessPair, roles: Readonly<Record<Name, string>>): Promise<void> {
  const there = names.filter((name) => roles[name] !== 'unseen')
  const accept = ({ members, outlook }: PairStatus) =>
    names.every((name) => roleOf(members[name]) === roles[name]) &&
    (there.length === 1 || outlook.state === 'ok')
  const options = { accept, retryErrors: true, intervalMs: 200 }
  for (const name of there)
    await eventually(() => pair.client(name).status(), JSON.stringify(roles), options)
}

const roleOf = (status: PairStatus['members']['a']) => (isSeen(status) ? status.role : 'unseen')

/** The value of a metric, with the labels beside pair and member in braces. */
function metric(text: string, name: string): number | undefined {
  const [bare = '', label] = name.split('{')
  const line = text
    .split('\n')
    .find((each) => each.startsWith(`hotpair_${bare}{${label?.slice(0, -1) ?? ''}`))
  return line === undefined ? undefined : Number(line.split(' ').at(-1))
}

/** Collects the differences found in one pass over all views. */
class Comparison {
  readonly differences: string[] = []

  same(found: unknown, wanted: unknown, what: string): void {
    if (isDeepStrictEqual(found, wanted)) return
    this.differences.push(`${what}: ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`)
  }
}

/**
 * Retries until all views agree. The pair may change between two requests, and a briefly stalled
 * member is reported as unreachable; such differences vanish in the next pass.
 */
async function agree(
  t: Test,
  pair: ProcessPair,
  page: Page,
  there: readonly Name[],
): Promise<void> {
  const compare = async () => (await compareViews(t, pair, page, there)).differences
  await t.resolves(eventually(compare, 'all views agree', { accept: ({ length }) => length === 0 }))
}

async function compareViews(
  t: Test,
  pair: ProcessPair,
  page: Page,
  there: readonly Name[],
): Promise<Comparison> {
  const comparison = new Comparison()
  const [one = 'a'] = there
  const status = await pair.client(one).status()
  const { outlook } = status
  for (const name of there) {
    const reported = await pair.client(name).status()
    const same = ['role', 'mode', 'epoch', 'history', 'since', 'cause'] as const
    comparison.same(reported.outlook.state, outlook.state, `${name}: pair health`)
    for (const member of names) {
      const [own, other] = [reported.members[member], status.members[member]]
      comparison.same(isSeen(own), isSeen(other), `${name}: whether ${member} is seen`)
      if (!isSeen(own) || !isSeen(other)) continue
      for (const key of same) comparison.same(own[key], other[key], `${name}: ${key} of ${member}`)
    }

    const own = reported.members[name]
    if (!isSeen(own)) throw new Error(`${name} does not see itself`)
    const { role, epoch, readiness, counts } = own
    const metrics = await (await fetch(`${urlOf(pair, name)}/metrics`)).text()
    comparison.same(metric(metrics, `role{role="${role}"}`), 1, `${name}: the metric of its role`)
    comparison.same(metric(metrics, 'epoch'), epoch, `${name}: the epoch metric`)
    comparison.same(
      metric(metrics, 'takeover_ready'),
      Number(readiness.isReady),
      `${name}: readiness`,
    )
    comparison.same(metric(metrics, 'frame_number'), counts.frameNo, `${name}: frames`)

    const events: readonly Entry[] = await pair.client(name).events(0)
    const change = events.findLast((event) => event.type === 'role')
    comparison.same(
      [change?.teller, change?.['role']],
      [name, role],
      `${name}: its last change of role`,
    )
    // One that is left alone starts an epoch without a change of role.
    const latest = events.findLast((event) => 'epoch' in event)
    comparison.same(latest?.['epoch'], epoch, `${name}: its epoch`)
    const takeovers = events.filter(({ type }) => type === 'takeover').length
    const counted = ['process-gone', 'unreachable', 'hung', 'renounced'].map(
      (verdict) => metric(metrics, `takeovers_total{verdict="${verdict}"}`) ?? 0,
    )
    const sum = counted.reduce((sum, count) => sum + count)
    comparison.same(sum, takeovers, `${name}: takeovers`)
    const { out: lines } = await hotpair(t, ['events', urlOf(pair, name), '--json'])
    const listed = lines.trimEnd().split('\n')
    comparison.same(
      listed.slice(0, events.length).map((line) => JSON.parse(line)),
      JSON.parse(JSON.stringify(events)),
      `${name}: hotpair events`,
    )
  }

  const urls = there.map((name) => urlOf(pair, name))
  const { code, out } = await hotpair(t, ['status', ...urls, '--json'])
  const shown = JSON.parse(out)
  comparison.same(shown.state, outlook.state, 'hotpair status')
  comparison.same(code, outlook.state === 'ok' ? 0 : 1, 'and its exit code')
  for (const member of names) {
    const role = roleOf(status.members[member])
    comparison.same(roleOf(shown.members[member]), role, `hotpair status: ${member}`)
    const card = page.locator(`#member-${member}`)
    comparison.same(await card.getAttribute('data-role'), role, `the page: ${member}`)
  }
  const answer = (await page.textContent('#answer')) ?? ''
  const wanted = outlook.state === 'ok' ? 'Yes, member' : 'No, the service would stop'
  comparison.same(answer.includes(wanted), true, `the page says “${answer}”`)
  return comparison
}

t.test('all views agree after each fault', { skip }, async (t) => {
  const pair = await ProcessPair.create(t, program, { ...shortTiming, operator: {} })
  const signal = (name: Name, signal: NodeJS.Signals) => pair.running[name].child.kill(signal)
  const browser = await openBrowser()
  t.teardown(() => browser.close())
  pair.start('a')
  await untilRoles(pair, { a: 'primary', b: 'unseen' })
  pair.start('b')
  await untilRoles(pair, { a: 'primary', b: 'standby' })
  const page = await openPage(t, browser, urlOf(pair, 'b'))

  const scenes: readonly (readonly [string, () => unknown, Record<Name, string>])[] = [
    ['at the start', async () => {}, { a: 'primary', b: 'standby' }],
    ['a switchover', () => signal('a', 'SIGUSR2'), { a: 'standby', b: 'primary' }],
    ['the standby is killed', () => signal('a', 'SIGKILL'), { a: 'unseen', b: 'primary' }],
    ['it is started again', () => pair.start('a'), { a: 'standby', b: 'primary' }],
    [
      'the primary hangs, and comes back',
      async () => {
        signal('b', 'SIGSTOP')
        await untilRoles(pair, { a: 'primary', b: 'unseen' })
        signal('b', 'SIGCONT')
      },
      { a: 'primary', b: 'standby' },
    ],
    ['the primary is killed', () => signal('a', 'SIGKILL'), { a: 'unseen', b: 'primary' }],
    ['it is started again too', () => pair.start('a'), { a: 'standby', b: 'primary' }],
    ['the primary is closed', () => signal('b', 'SIGTERM'), { a: 'primary', b: 'unseen' }],
  ]
  for (const [name, happens, roles] of scenes) {
    await t.test(name, async (t) => {
      await happens()
      await untilRoles(pair, roles)
      // The page lags behind, and each comparison starts three commands.
      for (const name of names) await waitForRole(page, name, roles[name])
      await agree(
        t,
        pair,
        page,
        names.filter((member) => roles[member] !== 'unseen'),
      )
    })
  }
})
