// suite: integration, alone
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { mqtt } from 'hotpair/mqtt'
import t from 'tap'
import { witnessFiles } from '#lib/arbiter/witness/files.js'
import { Witness } from '#lib/arbiter/witness/witness.js'
import { witnessSettings } from '#lib/cli/commands/witness.js'
import { memberSettings } from '#lib/cli/member-config.js'
import type { WitnessSettings } from '#lib/cli/witness-file.js'
import { systemClock } from '#lib/runtime/clock.js'
import { freePort } from '../free-port.js'
import { echo, nextEvent, open, optionsOf, portsOfPair, startAlone } from '../member/support.js'
import { fileSaver, savedForms } from '../saved-files.js'
import { temporaryFolder } from '../support/folder.js'
import { soon, timing } from '../support/timing.js'
import { Driver } from './driver.js'
import { formerProgram, installFormer, releases, skip } from './former.js'

t.jobs = 2
for (const version of Object.keys(releases)) {
  for (const secret of [undefined, 'sixteen letters, at least']) {
    t.test(`${version} pairs over ${secret ? 'TLS' : 'TCP'}`, { skip, buffered: true }, (t) =>
      assertPairs(t, version, secret),
    )
  }
}

async function assertPairs(t, version, secret) {
  const former = formerProgram(version)
  for (const runs of [{ a: former }, { b: former }]) {
    const { a: ofA, b: ofB }: { a?: string; b?: string } = runs
    // 0.1.0 has no such option.
    const warmup = version === '0.1.0' ? undefined : false
    const driver = await Driver.open(t, { secret, warmup })
    const first = await driver.startFirst(ofA)
    driver.feed(200)
    const second = driver.start('b', ofB)
    await driver.untilPaired(first, second)
    await driver.feedThrough(200)

    first.send({ type: 'switchover' })
    await driver.untilPaired(second, first)
    await driver.feedThrough(200)

    second.child.kill('SIGKILL')
    await driver.feedThrough(200)
    const next = driver.start('b', ofB)
    await driver.untilPaired(first, next)
    await driver.feedThrough(200)
    driver.assertStreamIntact()
    await driver.end()
  }
}

// Member b dials, so the order of the upgrade decides which version offers a secret.
for (const { first, second, form, unit, isWitnessOld } of [
  { first: 'a', second: 'b', form: 'bom', unit: 'embedded', isWitnessOld: true },
  { first: 'b', second: 'a', form: 'utf16', unit: 'process', isWitnessOld: false },
] as const) {
  t.test(
    `rolling upgrade with a secret file in the form ${form}`,
    { skip, buffered: true },
    async (t) => {
      const folder = temporaryFolder(t)
      const importOld = (name: string) => import(join(installFormer('0.1.0'), name))
      const save = fileSaver(t)
      const secret = 'fake-secret-for-tests-only'
      const secretFile = save(savedForms[form](secret))
      // The archive has no command line. This is how that of 0.1.0 reads the file.
      const raw = readFileSync(secretFile, 'utf8').replace(/\r?\n$/, '')

      const address = `127.0.0.1:${await freePort()}`
      const ofWitness = { listen: address, folder, pairs: { test: { secretFile } } }
      const { listen, pairs } = witnessSettings([
        '--config',
        save(JSON.stringify(ofWitness)),
      ]) as WitnessSettings
      const parts = {
        clock: systemClock,
        files: witnessFiles,
        folder,
        pairs,
        tell() {},
        onEvent() {},
      }
      const { Witness: OldWitness } = await importOld('arbiter/witness/witness.js')
      const witness = isWitnessOld
        ? new OldWitness({ ...parts, pairs: [{ name: 'test', secrets: [raw] }] })
        : new Witness(parts)
      await witness.open(listen)
      t.teardown(() => witness.close())

      const { a, b } = await portsOfPair()
      const members = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}` }
      const common = { ...timing, pair: 'test', members, arbiter: { witness: { address } } }
      const app = echo([])
      const openNew = (changes: object) => {
        const { options } = memberSettings(
          save(JSON.stringify({ ...common, secretFile, ...changes })),
        )
        return open(t, { ...options, app })
      }
      const { openMember: openOld } = await importOld('index.js')
      const old = await openOld({ ...common, member: second, secret: raw, app })
      t.teardown(() => old.close())
      await startAlone(old)
      const { history } = old

      const unitSocket = unit === 'process' ? join(folder, 'unit.sock') : undefined
      const upgraded = await openNew({ member: first, unit, unitSocket })
      await soon(Promise.all([upgraded.until('standby'), old.until('paired')]), 'the versions pair')
      t.same(upgraded.status().secrets, { accepted: 2, heard: 2, link: 2 })

      await old.close()
      await soon(upgraded.until('primary'), 'the upgraded member takes over')
      const last = await openNew({
        member: second,
        ...(!isWitnessOld && { secretFile: save(secret) }),
      })
      await soon(last.until('standby'), 'both are upgraded')
      t.equal(last.history, history, 'the state has survived')
    },
  )
}

t.test('0.1.0 does not pair with a member that has a connector', { skip }, async (t) => {
  const former = await import(join(installFormer('0.1.0'), 'index.js'))
  const ports = await portsOfPair()
  // No broker listens there; the setting alone decides.
  const connector = mqtt({ url: `127.0.0.1:${await freePort()}`, topics: 'in' })
  const current = await open(t, optionsOf('a', ports, echo([]), { connector }))
  const refused = nextEvent(
    current.on('fault', () => {}),
    'refused',
  )
  const { warmup: _, ...options } = optionsOf('b', ports, echo([]))
  const old = await former.openMember(options)
  t.teardown(() => old.close())
  t.match(await refused, { code: 'ERR_HOTPAIR_PEER_SETTINGS', message: /connector/ })
})
