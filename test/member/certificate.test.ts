// suite: integration, timed
/**
 * Members with certificates in addition to the secret, from the first start to expiry.
 */

import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type App, ConfigError, type Output, type StateOf, sharedState } from 'hotpair'
import t from 'tap'
import { Authority, dayMs, replace } from '../peer/authority.js'
import { temporaryFolder } from '../support/folder.js'
import { eventually, soon } from '../support/timing.js'
import { InTheMiddle } from './in-the-middle.js'
import {
  codeOf,
  echo,
  nextEvent,
  open,
  optionsOf,
  portsOfPair,
  startAlone,
  textOf,
} from './support.js'

const secret = 'sixteen letters and more'
const plan = sharedState({ count: 'u32', cells: { u32: 1_000_000 } })

function counting(outputs: number[]): App<StateOf<{ count: 'u32'; cells: { u32: 1_000_000 } }>> {
  return {
    state: plan,
    process(state, frame, ctx) {
      state.count += 1
      state.cells[state.count * 1_000] = frame.frameNo
      ctx.send(Buffer.from(`${state.count}`))
    },
    deliver: (output) => void outputs.push(Number(textOf(output))),
  }
}

t.test('a shared state is transferred, and a takeover goes on from the next output', async (t) => {
  const authority = new Authority(t)
  const ports = await portsOfPair()
  const outputs: number[] = []
  const start = (member: 'a' | 'b') => {
    const certificate = authority.issue()
    return open(t, optionsOf(member, ports, counting(outputs), { secret, certificate }))
  }
  const first = await start('a')
  await startAlone(first)
  for (let seq = 1; seq <= 100; seq += 1)
    await first.receive(Buffer.from('x'), { source: 's', seq })
  const second = await start('b')
  await soon(Promise.all([first.until('paired'), second.until('standby')]), 'both are paired')
  t.equal(
    second.read((state) => state.cells[100_000]),
    100,
    'the pages have come',
  )
  const { certificate } = second.status()
  t.equal(certificate?.isFailing, false)
  t.equal(Math.round(((certificate?.validUntil ?? 0) - Date.now()) / dayMs), 365)
  await first.close()
  await soon(second.until('primary'), 'member b is primary')
  await soon(second.receive(Buffer.from('x'), { source: 's', seq: 101 }), 'it takes inputs')
  await eventually(() => outputs.at(-1) === 101, 'the next output')
  t.same(
    outputs,
    Array.from({ length: 101 }, (_, index) => index + 1),
  )
})

t.test('one that ends takes nothing away but the next link, until it is renewed', async (t) => {
  const authority = new Authority(t)
  const ports = await portsOfPair()
  const outputs: Output[] = []
  const changes = { secret, certificate: authority.issue(), ackTimeoutMs: 2_500 }
  const first = await open(t, optionsOf('a', ports, echo(outputs), changes))
  await startAlone(first)
  const middle = await InTheMiddle.open(t, ports)
  // Long enough to pair by it on a busy machine, too.
  const short = authority.issue({ until: 8_000 })
  const ofB = { secret, certificate: short, members: middle.membersOfB }
  const second = await open(t, optionsOf('b', ports, echo(outputs), ofB))
  const told = nextEvent(second, 'fault', ({ error }) => / expired at /.test(error.message))
  await soon(Promise.all([first.until('paired'), second.until('standby')]), 'both are paired')
  t.equal((await told).error.code, 'ERR_HOTPAIR_CERTIFICATE')
  await soon(first.receive(Buffer.from('1')), 'the link takes inputs')
  t.equal(first.mode, 'paired', 'it has outlived its certificate')

  const refused = [first, second].map((member) => nextEvent(member, 'refused'))
  const ofData = middle.proxies.filter(({ port }) => port === ports.a + 1)
  for (const { ends } of ofData) ends[0].destroy()
  for (const { code, message } of await Promise.all(refused)) {
    t.equal(code, 'ERR_HOTPAIR_PEER_CERTIFICATE')
    t.match(message, /certificate of member "b" .* has expired .*valid until 20/)
  }
  await soon(first.receive(Buffer.from('2')), 'the primary goes on alone')
  t.match([first.role, first.mode], ['primary', 'solo'])
  replace(short, authority.issue())
  await soon(second.until('standby'), 'the peer is let in, and was not started again')
  await soon(first.until('paired'), 'the pair is whole')
  await eventually(() => outputs.length === 2, 'both outputs have left')
  t.same(outputs.map(textOf), ['1', '2'])
})

t.test('the lines of docs/SECURITY.md make certificates for a pair, and renew them', async (t) => {
  const text = readFileSync(new URL('../../../docs/SECURITY.md', import.meta.url), 'utf8')
  const [, section = ''] = text.split('\n## Certificates\n')
  const [, lines = ''] = /```sh\n(.*?)```/s.exec(section) ?? []
  const folder = temporaryFolder(t)
  const run = (script: string) =>
    execFileSync('sh', ['-ec', script], { cwd: folder, stdio: 'ignore' })
  run(lines)
  const names = { a: 'a.booking.example', b: 'b.booking.example' }
  const ports = await portsOfPair()
  const start = (member: 'a' | 'b') => {
    const file = (name: string) => join(folder, name)
    const own = { cert: file(`${member}.pem`), key: file(`${member}.key`), ca: file('ca.pem') }
    const certificate = { ...own, names }
    return open(t, optionsOf(member, ports, echo([]), { secret, certificate }))
  }
  const [, b] = await Promise.all([start('a'), start('b')])
  await soon(b.until('paired'), 'they are paired')
  const validUntil = () => b.status().certificate?.validUntil ?? 0
  const before = validUntil()
  // For longer, because times are told in whole seconds.
  run(lines.trim().split('\n').at(-1)?.replace('365', '400') ?? '')
  await eventually(() => validUntil() > before, 'the new one is in use')
})

t.test('invalid certificate files are rejected before anything is opened', async (t) => {
  const ports = await portsOfPair()
  const { cert, ca } = new Authority(t).issue()
  const certificate = { cert, ca, key: '/nowhere/b.key' }
  const opening = open(t, optionsOf('b', ports, echo([]), { secret, certificate }))
  await t.rejects(opening, { key: 'certificate.key', message: /\/nowhere\/b\.key cannot be read/ })
  await t.rejects(opening, ConfigError)
  t.equal(await codeOf(opening), 'ERR_HOTPAIR_CONFIG')
})
