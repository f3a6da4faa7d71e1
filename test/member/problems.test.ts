// suite: integration
/** Problems show in the status of both members, and a loss of state is never silent. */

import { mkdirSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import t from 'tap'
import { PairError } from '#lib/api/errors.js'
import { parseMemberOptions } from '#lib/config/index.js'
import { Emitter } from '#lib/member/emitter.js'
import { openWitness, secret } from '../arbiter/witness/world.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually, soon } from '../support/timing.js'
import { collect, echo, open, openPair, optionsOf, portsOfPair, startAlone } from './support.js'

const codesOf = (faults) => faults.map(({ error }) => error.code)

function untilProblem(members, kind) {
  const fits = (member) => member.status().problems[0]?.kind === kind
  return eventually(() => members.every(fits), `the problem is ${kind}`)
}

t.test('a value added after pairing shows on both members until it is removed', async (t) => {
  class Decimal {}
  const shared = { text: 'x'.repeat(1_000) }
  const rows = [
    [new Decimal(), 'state-not-transferable', false, /Decimal.*state\.value/],
    [
      {
        get best() {
          return 1
        },
      },
      'state-altered-by-transfer',
      true,
      /state\.value\.best/,
    ],
    [new Uint8Array(100_000), 'state-not-transferable', false, /limits\.stateBytes/],
    [Array(100).fill(shared), undefined, true, /in sync[^;]*$/],
  ]
  const process = (state, { data }) => {
    state.value = rows[data[0]][0]
  }
  const changes = { stateCheckMs: 10, limits: { stateBytes: 50_000 } }
  const { first, second } = await openPair(t, () => ({ ...echo([]), process }), changes)
  const faults = collect(first, 'fault')
  for (const [index, [, kind, isReady, because]] of rows.entries()) {
    await first.receive(Uint8Array.of(index))
    await untilProblem([first, second], kind)
    for (const member of [first, second]) t.match(member.status().readiness, { isReady, because })
  }
  t.strictSame(codesOf(faults), Array(3).fill('ERR_HOTPAIR_STATE'))
})

t.test('a witness that cannot write makes the pair not ready until it can', async (t) => {
  const { folder, port, events } = await openWitness(t, [{ name: 'test', secrets: [secret] }])
  const arbiter = { witness: { address: `127.0.0.1:${port}`, timeoutMs: 3_000 } }
  const { first, second } = await openPair(t, echo, { secret, arbiter })
  const reach = collect(first, 'arbiter')
  await rm(folder, { recursive: true, maxRetries: 3 })
  await untilProblem([first, second], 'arbiter-unwritable')
  for (const member of [first, second]) {
    t.match(member.status().readiness, { isReady: false, because: /ENOENT/ })
  }
  await t.rejects(first.switchover(), { code: 'ERR_HOTPAIR_SWITCHOVER_STATE' })
  t.equal(events.filter(({ type }) => type === 'unwritable').length, 1, 'the witness logs it once')
  mkdirSync(folder)
  await untilProblem([first, second], undefined)
  t.ok(first.status().readiness.isReady)
  t.strictSame(reach, [], 'it stayed reachable')
})

t.test('the end of the last copy is reported, and so is the empty start after it', async (t) => {
  const folder = temporaryFolder(t)
  const { first, second, ports } = await openPair(t, echo, { folder })
  const formerHistory = first.history
  const faults = [first, second].map((member) => collect(member, 'fault'))
  await first.receive(Buffer.from('x'))
  await first.close()
  await soon(second.until('primary'), 'the takeover')
  t.strictSame([first.status().stateLost, second.status().stateLost], [undefined, undefined])
  await second.close()
  t.strictSame(faults.map(codesOf), [[], ['ERR_HOTPAIR_LAST_COPY']])
  await Promise.all(
    ['a', 'b'].map(async (id) => {
      const member = await open(t, optionsOf(id, ports, echo([]), { folder }))
      const faults = collect(member, 'fault')
      await soon(member.until('paired'), 'a new pair')
      t.strictSame(codesOf(faults), ['ERR_HOTPAIR_STATE_LOST'])
      t.equal(member.status().stateLost?.formerHistory, formerHistory)
    }),
  )
})

t.test('a refused handshake is the cause in readiness, and does not delay close()', async (t) => {
  const ports = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([]), { closeTimeoutMs: 600_000 }))
  await startAlone(first)
  const second = await open(t, optionsOf('b', ports, echo([]), { appVersion: '2' }))
  await untilProblem([first, second], 'peer-refused')
  t.match(second.status().readiness, { isReady: false, because: /appVersion/ })
  await soon(first.close(), 'the close')
})

t.test('a fault without a listener is a warning, once a minute for each code', async (t) => {
  const warnings = t.capture(process, 'emitWarning')
  const emitter = new Emitter()
  const fault = (code, at) =>
    emitter.emit({ type: 'fault', error: new PairError(code, `${at}`), at })
  for (const at of [0, 59_999, 60_000]) fault('ERR_HOTPAIR_DELIVER', at)
  fault('ERR_HOTPAIR_STATE', 60_001)
  emitter.on('fault', () => {})
  fault('ERR_HOTPAIR_LOAD', 60_002)
  t.strictSame(
    warnings.args().map(([message, { code }]) => `${code} ${message}`),
    ['ERR_HOTPAIR_DELIVER 0', 'ERR_HOTPAIR_DELIVER 60000', 'ERR_HOTPAIR_STATE 60001'],
  )
})

t.test('a warning has no control characters', async (t) => {
  const warnings = t.capture(process, 'emitWarning')
  new Emitter().emit({
    type: 'fault',
    error: new PairError('ERR_HOTPAIR_DELIVER', '\x1b[2J'),
    at: 0,
  })
  t.match(warnings.args()[0][0], /^[ -~]+2J$/)
})

t.test('the settings have the locale, and a time zone even without a name', async (t) => {
  const { TZ } = process.env
  process.env['TZ'] = 'UTC0'
  const { settings } = parseMemberOptions(optionsOf('a', { a: 7400, b: 7402 }, echo([])))
  if (TZ === undefined) delete process.env['TZ']
  else process.env['TZ'] = TZ
  t.type(settings.timeZone, 'string')
  t.equal(settings.locale, Intl.DateTimeFormat().resolvedOptions().locale)
})
