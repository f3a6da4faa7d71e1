/**
 * The certificate of a member while it is open: a new one is in use soon, a broken one never, and
 * its end is told before it comes. In the time of a clock that is moved by hand.
 */

import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { certificateOf } from '#lib/config/certificate.js'
import { Certificates } from '#lib/peer/certificates.js'
import { millis } from '#lib/util/branded.js'
import { Authority, dayMs, type Paths, replace } from './authority.js'
import { HandClock } from './hand-clock.js'
import { waitUntil } from './party.js'

const addresses = { self: [{ host: '127.0.0.1', port: 1 }], peer: [{ host: 'a', port: 1 }] }

function setUp(t: Test, option: Paths & { readonly crl?: string }) {
  const choice = certificateOf(option, { member: 'b', addresses, hasSecret: true })
  if (choice === undefined) throw new Error('there is no certificate')
  const clock = new HandClock()
  clock.wallMs = Date.now()
  const told: string[] = []
  const tell = ({ code, message }: Error & { code: string }) => told.push(`${code} ${message}`)
  const certificates = new Certificates(choice, { other: 'a', clock, onFault: tell })
  let renewals = 0
  certificates.open(() => {
    renewals += 1
  })
  t.teardown(() => certificates.close())
  /** Moves on by one look, and waits until it is done. */
  const look = async (): Promise<void> => {
    clock.move(millis(5_000))
    await waitUntil(() => clock.delays.length === 1)
  }
  return { certificates, clock, told, look, renewals: () => renewals }
}

t.test('a renewed certificate is in use at the next look', async (t) => {
  const authority = new Authority(t)
  const paths = authority.issue({ until: 40 * dayMs })
  const { certificates, told, look, renewals } = setUp(t, paths)
  await look()
  const before = certificates.current
  await look()
  t.equal(certificates.current, before, 'what has not changed is not read again')
  t.equal(renewals(), 1, 'it may have changed before the first look')
  replace(paths, authority.issue({ until: 90 * dayMs }))
  await look()
  t.not(certificates.current, before)
  t.equal(renewals(), 2, 'whoever was refused may try again')
  const days = (certificates.status.validUntil - Date.now()) / dayMs
  t.match(certificates.status, { path: paths.cert, isFailing: false })
  t.equal(Math.round(days), 90)
  t.same(told, [])
})

t.test('what is copied file by file is no alarm; what stays broken is one, once', async (t) => {
  const authority = new Authority(t)
  const paths = authority.issue()
  const { certificates, told, look } = setUp(t, paths)
  await look()
  const before = certificates.current
  const next = authority.issue()
  copyFileSync(next.cert, paths.cert)
  await look()
  t.ok(certificates.status.isFailing)
  t.equal(certificates.current, before, 'the former one stays in use')
  copyFileSync(next.key, paths.key)
  await look()
  t.notOk(certificates.status.isFailing)
  t.same(told, [])

  const good = certificates.current
  rmSync(paths.key)
  for (let looks = 0; looks < 12; looks += 1) await look()
  t.same(told, [], 'not within the minute')
  await look()
  t.match(told, [/^ERR_HOTPAIR_CERTIFICATE .*former one stays in use: certificate.key.*ENOENT/])
  writeFileSync(paths.key, 'garbage')
  for (let looks = 0; looks < 20; looks += 1) await look()
  t.equal(told.length, 1)
  t.equal(certificates.current, good)
  copyFileSync(next.key, paths.key)
  await look()
  t.match(certificates.status, { isFailing: false })
})

t.test('its end is told in time, when it has come, and not twice', async (t) => {
  const authority = new Authority(t)
  const { clock, told, look } = setUp(t, authority.issue({ from: 0, until: 90 * dayMs }))
  clock.wallMs += 71 * dayMs
  await look()
  t.same(told, [], 'with more than a fifth to go')
  clock.wallMs += 2 * dayMs
  await look()
  await look()
  t.match(told, [/^ERR_HOTPAIR_CERTIFICATE the certificate in .*\.pem ends at 20.*: renew it/])
  clock.wallMs += 20 * dayMs
  await look()
  await look()
  t.equal(told.length, 2)
  t.match(told[1], /has ended at 20.*no data link comes up before it is renewed/)
})

t.test('so is that of an authority, of a list, and a beginning that is to come', async (t) => {
  const authority = new Authority(t)
  const crl = authority.list(8 * dayMs)
  const { clock, told, look } = setUp(t, { ...authority.issue({ from: dayMs }), crl })
  await look()
  t.match(told.pop(), /the certificate in .* does not hold before 20/)
  clock.wallMs += 7 * dayMs
  await look()
  t.match(told.pop(), /the list in .*\.crl ends at/)
  clock.wallMs += 3_640 * dayMs
  await look()
  t.match(told.pop(), /has ended/)
})

t.test('after it is closed it looks no more', async (t) => {
  const { certificates, clock, told } = setUp(t, new Authority(t).issue({ until: dayMs }))
  clock.move(millis(5_000))
  certificates.close()
  await new Promise((later) => setTimeout(later, 50))
  t.same([told, clock.delays], [[], []])
})
