/** Probes of the package, the options, and the problems of tables and of the archive. */

import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import { serveOperator } from 'hotpair/operator'
import { defineService, openService, table } from 'hotpair/service'
import type { Test } from 'tap'
import { aloneTiming, eventually } from '../../support/timing.js'
import { recordValue, writeText } from '../0.3.0/support.js'
import { anything, recorderOf } from '../0.4.0/support.js'
import {
  commonOptions,
  facts,
  recordErrorCode,
  recordFaults,
  recordOptions,
  untilFact,
} from '../facts.js'
import { freeMembers } from '../support.js'
import { schemas } from './support.js'

const empty = { init: () => ({}), commands: {} }
const baseOptions = async () => ({
  ...commonOptions,
  member: 'a',
  members: await freeMembers(),
  warmup: false,
  keeper: false,
})
const aloneOptions = async () => ({ ...(await baseOptions()), ...aloneTiming, onLoss: 'go' })

export function packageFile(): void {
  const { peerDependenciesMeta } = createRequire(import.meta.url)('hotpair/package.json')
  recordValue(
    '@aws-sdk/client-s3 is optional',
    peerDependenciesMeta['@aws-sdk/client-s3']?.optional,
  )
}

export async function options(_, released: readonly string[]): Promise<void> {
  await definitions(released)
  const base = await baseOptions()
  const url = pathToFileURL('archive')
  for (const [label, more] of Object.entries({
    'as a URL': { url },
    'keepDays 1': { keepDays: 1 },
    'keepDays 36500': { keepDays: 36_500 },
  })) {
    const storage = { folder: 'options', archive: { url: url.href, ...more } }
    await recordErrorCode(`option storage.archive ${label}`, async () =>
      (await openService(empty, { ...base, storage })).close(),
    )
  }
  for (const [timers, limits] of [
    [20_000, {}],
    [20_000, { timers: 30_000 }],
    [5, {}],
  ]) {
    const server = await openService({ ...empty, limits: { timers } }, { ...base, limits })
    const label = `timers of ${timers} in the service and ${limits.timers ?? 'none'} in the member`
    recordValue(label, server.member.status().resources.timers.limit)
    await server.close()
  }
}

async function definitions(released: readonly string[]): Promise<void> {
  await recordErrorCode("service key compatibility '0.3'", () =>
    defineService({ ...empty, compatibility: '0.3' }),
  )
  await recordOptions(released, 'service limit', (limits) => defineService({ ...empty, limits }))
  const define = (label: string, options, more?) =>
    recordErrorCode(`a table ${label}`, () =>
      defineService({ tables: { rows: table(options) }, commands: {}, ...more }),
    )
  await define('in renamed', {}, { renamed: { former: 'rows' } })
  await define('with key alone', { key: schemas.text })
  const steps = Array.from({ length: 254 }, (_, at) => [at + 2, (row) => row])
  await define('with 254 steps', { version: 255, migrate: Object.fromEntries(steps) })
  const indexes = Object.fromEntries([...'abcdefghijklmnop'].map((name) => [name, [name]]))
  await define('with 16 indexes and expires', { expires: { field: 'until' }, indexes })
}

export async function problems(t: Test): Promise<void> {
  const base = await aloneOptions()
  const indexes = { id: { fields: ['id'], unique: true } }
  const first = await openService(
    { ...anything, tables: { former: table(), rows: table({ indexes }) } },
    { ...base, storage: { folder: 'warned' } },
  )
  await first.member.until('primary')
  await recorderOf(first)('warnings: rows', ({ former, rows }) => {
    for (const each of [former, rows]) each.set(1, { id: 1, until: 1 })
  })
  await first.close()

  const expires = { field: 'until', onExpire: () => JSON.parse('') }
  const server = await openService(
    { commands: {}, tables: { rows: table({ expires }) } },
    { ...base, storage: { folder: 'warned' } },
  )
  t.teardown(() => server.close())
  const member = recordFaults(server.member)
  for (const kind of ['table-undeclared', 'index-undeclared', 'expiry-overdue'])
    await recordProblem(member, kind)
  await operatorOptions(member)
}

/** Too slow for the quick suite, because `close` waits 5 s for such an archive. */
export async function failingArchive(t: Test): Promise<void> {
  // The archive's folder cannot be created below a file.
  const archive = { url: pathToFileURL(`${writeText('blocked', '')}/archive`) }
  const storage = { folder: 'unarchived', archive }
  const server = await openService(empty, { ...(await aloneOptions()), storage })
  t.teardown(() => server.close())
  await recordProblem(recordFaults(server.member), 'archive-failing')
  await untilFact('fault ERR_HOTPAIR_ARCHIVE')
}

async function recordProblem(member, kind: string): Promise<void> {
  await eventually(() => member.status().problems.some((each) => each.kind === kind), kind)
  facts.add(`problem ${kind}`)
}

async function operatorOptions(member): Promise<void> {
  const listen = '127.0.0.1:0'
  for (const rows of ['none', 'read', 'write']) {
    await recordErrorCode(`operator option rows ${rows}`, async () =>
      (await serveOperator(member, { listen, rows })).close(),
    )
  }
  const operator = await serveOperator(member, { listen })
  facts.add(`GET /rows by default: ${(await fetch(new URL('/rows', operator.url))).status}`)
  await operator.close()
}
