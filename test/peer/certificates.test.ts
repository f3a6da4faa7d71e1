// suite: integration
/**
 * Reloading a member's certificate, in virtual time: a renewed one is used, an invalid one is not,
 * and expiry is reported in advance.
 */

import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { parseCertificateOption } from '#lib/config/certificate.js'
import { Certificates } from '#lib/peer/certificates.js'
import { millis } from '#lib/util/branded.js'
import { eventually } from '../support/timing.js'
import { Authority, dayMs, type Paths, replace } from './authority.js'
import { HandClock } from './hand-clock.js'

const addresses = { self: [{ host: '127.0.0.1', port: 1 }], peer: [{ host: 'a', port: 1 }] }

function setUp(t: Test, option: Paths & { readonly crl?: string }) {
  const choice = parseCertificateOption(option, { member: 'b', addresses, hasSecret: true })
  if (choice === undefined) throw new Error('there is no certificate')
  const clock = new HandClock()
  clock.wallMs = Date.now()
  const faults: string[] = []
  const onFault = ({ code, message }: Error & { code: string }) => faults.push(`${code} ${message}`)
  const certificates = new Certificates(choice, { peer: 'a', clock, onFault: onFault })
  let renewals = 0
  certificates.open(() => {
    renewals += 1
  })
  t.teardown(() => certificates.close())
  /** Advances by one poll interval and waits for the poll to finish. */
  const poll = async (): Promise<void> => {
    clock.move(millis(5_000))
    await eventually(() => clock.delays.length === 1)
  }
  return { certificates, clock, faults, poll, renewals: () => renewals }
}

t.test('a renewed certificate is in use at the next poll', async (t) => {
  const authority = new Authority(t)
  const paths = authority.issue({ until: 40 * dayMs })
  const { certificates, faults, poll, renewals } = setUp(t, paths)
  await poll()
  const before = certificates.current
  await poll()
  t.equal(certificates.current, before, 'what has not changed is not read again')
  t.equal(renewals(), 1, 'it may have changed before the first poll')
  replace(paths, authority.issue({ until: 90 * dayMs }))
  await poll()
  t.not(certificates.current, before)
  t.equal(renewals(), 2, 'whoever was refused may try again')
  const days = (certificates.status.validUntil - Date.now()) / dayMs
  t.match(certificates.status, { path: paths.cert, isFailing: false })
  t.equal(Math.round(days), 90)
  t.same(faults, [])
})

t.test('a failed reload is reported once, and only if it persists', async (t) => {
  const authority = new Authority(t)
  const paths = authority.issue()
  const { certificates, faults, poll } = setUp(t, paths)
  await poll()
  const before = certificates.current
  const next = authority.issue()
  copyFileSync(next.cert, paths.cert)
  await poll()
  t.ok(certificates.status.isFailing)
  t.equal(certificates.current, before, 'the previous one stays in use')
  copyFileSync(next.key, paths.key)
  await poll()
  t.notOk(certificates.status.isFailing)
  t.same(faults, [])

  const good = certificates.current
  rmSync(paths.key)
  for (let polls = 0; polls < 12; polls += 1) await poll()
  t.same(faults, [], 'not within the minute')
  await poll()
  t.match(faults, [/^ERR_HOTPAIR_CERTIFICATE .*previous one stays in use: certificate.key.*ENOENT/])
  writeFileSync(paths.key, 'garbage')
  for (let polls = 0; polls < 20; polls += 1) await poll()
  t.equal(faults.length, 1)
  t.equal(certificates.current, good)
  copyFileSync(next.key, paths.key)
  await poll()
  t.match(certificates.status, { isFailing: false })
})

t.test('expiry is reported once in advance and once when it happens', async (t) => {
  const authority = new Authority(t)
  const { clock, faults, poll } = setUp(t, authority.issue({ from: 0, until: 90 * dayMs }))
  clock.wallMs += 71 * dayMs
  await poll()
  t.same(faults, [], 'with more than a fifth to go')
  clock.wallMs += 2 * dayMs
  await poll()
  await poll()
  t.match(faults, [/^ERR_HOTPAIR_CERTIFICATE the certificate in .*\.pem expires at 20.*: renew it/])
  clock.wallMs += 20 * dayMs
  await poll()
  await poll()
  t.equal(faults.length, 2)
  t.match(faults[1], /expired at 20.*the data link cannot connect until it is renewed/)
})

t.test('an authority, a revocation list and a future start date are reported too', async (t) => {
  const authority = new Authority(t)
  const crl = authority.list(8 * dayMs)
  const { clock, faults, poll } = setUp(t, { ...authority.issue({ from: dayMs }), crl })
  await poll()
  t.match(faults.pop(), /the certificate in .* is not valid before 20/)
  clock.wallMs += 7 * dayMs
  await poll()
  t.match(faults.pop(), /the revocation list in .*\.crl expires at/)
  clock.wallMs += 3_640 * dayMs
  await poll()
  t.match(faults.pop(), /expired at/)
})

t.test('polling stops on close', async (t) => {
  const { certificates, clock, faults } = setUp(t, new Authority(t).issue({ until: dayMs }))
  clock.move(millis(5_000))
  certificates.close()
  await new Promise((later) => setTimeout(later, 50))
  t.same([faults, clock.delays], [[], []])
})
