// suite: integration, alone
/** `storage.copies: 2` with real members and a real witness. */

import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import t from 'tap'
import { ids, ProcessPair, peerOf, secret } from '../support/process-pair.js'
import { hotpair } from '../support/processes.js'
import { aloneTiming, eventually, shortTiming, soon } from '../support/timing.js'

t.jobs = 2
t.setTimeout(600_000)

const source = `import { table } from '${import.meta.resolve('hotpair/service')}'
export default {
  tables: { rows: table() },
  commands: {
    add: ({ rows }) => rows.update('count', (count) => count + 1, 0),
    fill: ({ rows }, text) => void rows.set('text', text),
    grow: ({ rows }, count) => void rows.set('text', crypto.randomUUID().repeat(count)),
  },
  queries: { count: ({ rows }) => rows.get('count') ?? 0 },
}`

async function open(t, { copies = 2, tailBytes = undefined, timing = {} } = {}) {
  const [storage, operator] = [{ copies, sync: 'always' }, { rows: 'write' }]
  const settings = { ...timing, storage, service: {}, operator }
  const pair = await ProcessPair.create(t, '', settings)
  pair.module = pair.write('service.mjs', source)
  await pair.startWitness()
  pair.settings.arbiter.witness.timeoutMs = 1_000
  if (tailBytes) await restartWitness(pair, tailBytes)
  await pair.startBoth()
  const client = await connect({ endpoints: Object.values(pair.listen), timeoutMs: 60_000 })
  t.teardown(() => client.close())
  return { pair, client, ...(await pair.roles()) }
}

async function restartWitness(pair, tailBytes) {
  const file = JSON.parse(readFileSync(join(pair.folder, 'witness.json'), 'utf8'))
  pair.write('witness.json', JSON.stringify({ ...file, pairs: { test: { secret, tailBytes } } }))
  await pair.stop('witness')
  await pair.startWitness()
}

/** Every answer must be the next number, whichever member gives it. */
function load(client) {
  const answers = []
  let isOver = false
  const run = async () => {
    while (!isOver) answers.push(await client.call('add'))
  }
  const done = Promise.all([run(), run(), run(), run()])
  return {
    advance(by = 50) {
      const due = answers.length + by
      return Promise.race([done, eventually(() => answers.length >= due, `${due} answers`)])
    },
    async check(t) {
      isOver = true
      await soon(done, 'the last answers')
      t.equal(new Set(answers).size, answers.length, 'no number is given twice')
      t.equal(await client.query('count'), answers.length)
    },
  }
}

const hasProblem = (kind) => (status) => status.problems.some((each) => each.kind === kind)
const isAt = (place) => (status) => status.storage.secondCopy.at === place

t.test("no answered call is lost with the solo primary's disk", async (t) => {
  const { pair, client } = await open(t, { timing: shortTiming })
  const calls = load(client)
  for (let round = 0; round < Number(process.env.DISK_LOSSES ?? 3); round += 1) {
    const { primary, standby } = await pair.untilPaired()
    await pair.kill(standby)
    await calls.advance()
    await pair.kill(primary)
    rmSync(pair.diskOf(primary), { recursive: true })
    pair.start(standby)
    await calls.advance()
    pair.start(primary)
    await pair.untilReady(primary)
  }
  await calls.check(t)
  t.same(pair.lines('orphaned'), [])
  t.notOk(pair.faultCodes.includes('ERR_HOTPAIR_STORAGE_WAITING'), 'nobody asks for an operator')
})

t.test('a paused standby continues after the loss of its solo primary', async (t) => {
  const { pair, client, primary, standby } = await open(t, { timing: shortTiming })
  const calls = load(client)
  pair.running[standby].child.kill('SIGSTOP')
  await pair.untilStatus(primary, isAt('witness'))
  await calls.advance()
  await pair.kill(primary)
  pair.running[standby].child.kill('SIGCONT')
  await calls.advance()
  await calls.check(t)
})

t.test('any two of the three serve after a kill of all', async (t) => {
  const { pair, client } = await open(t, { timing: shortTiming })
  const calls = load(client)
  let running = [...ids, 'witness']
  for (const next of [
    ['a', 'witness'],
    ['b', 'witness'],
    ['a', 'b'],
    ['a', 'witness'],
  ]) {
    await calls.advance()
    await pair.kill(running)
    for (const name of next) await (name === 'witness' ? pair.startWitness() : pair.start(name))
    running = next
  }
  await calls.advance()
  await calls.check(t)
})

t.test(
  'a member alone answers nothing until it is forced, and says so until it has paired',
  async (t) => {
    const { pair, client, primary, standby } = await open(t, { timing: shortTiming })
    await pair.kill(standby)
    t.equal(await client.call('add'), 1)
    const force = () => pair.client(primary).switchover({ to: primary, force: true }, 30_000)
    t.has(await force(), { isDone: false }, 'the witness still takes the second copy')
    await pair.kill('witness')
    const answers = []
    const calls = [client.query('count'), client.call('add')].map((call) =>
      call.then((value) => answers.push(value)),
    )
    await pair.untilStatus(primary, hasProblem('no-second-copy'))
    t.equal(await pair.probe(primary, '/readyz'), 503)
    t.same(answers, [])
    await force()
    await Promise.all(calls)
    await pair.untilStatus(primary, hasProblem('one-copy'))
    await pair.startWitness()
    pair.start(standby)
    await pair.untilStatus(
      primary,
      (status) => isAt('standby')(status) && status.problems.length === 0,
    )
    await pair.kill(primary)
    t.equal(await client.call('add'), 3)
  },
)

t.test('near the quota, commands are refused and queries are answered', async (t) => {
  const { pair, client, primary, standby } = await open(t, { tailBytes: 1_048_576 })
  const fill = () => client.call('fill', 'x'.repeat(4_000))
  await pair.kill(standby)
  const usedBytes = async () =>
    (await pair.client(primary).memberStatus()).storage.secondCopy.tailBytes
  while ((await usedBytes()) < 600_000) for (let count = 0; count < 10; count += 1) await fill()
  await pair.untilStatus(primary, hasProblem('tail-high'))
  const fillUp = async () => {
    for (let count = 0; count < 1_000; count += 1) await fill()
  }
  await t.rejects(fillUp(), { code: 'ERR_HOTPAIR_OVERLOADED', outcome: 'not-executed' })
  t.equal(await client.query('count'), 0)
  await pair.untilStatus(primary, hasProblem('tail-full'))
  const batch = { format: 1, table: 'rows', isDryRun: false, keys: [], records: [], step: 'open' }
  const response = await fetch(`http://${pair.operator[primary]}/rows/import`, {
    ...{ method: 'POST', body: JSON.stringify(batch) },
    headers: { 'content-type': 'application/json' },
  })
  t.has(await response.json(), { code: 'ERR_HOTPAIR_OVERLOADED' }, 'an import is refused too')
  pair.start(standby)
  await pair.untilStatus(primary, ({ storage }) => storage.secondCopy.tailBytes < 1_000)
  t.equal(await client.call('add'), 1)
  const tails = () =>
    readdirSync(join(pair.folder, 'witness')).filter((name) => name.endsWith('.tail'))
  await eventually(() => tails().length === 1, 'the witness has removed the tail')
})

for (const [name, args] of [
  ['fill', 'x'.repeat(20_000)],
  ['grow', 1_500],
]) {
  t.test(`at the quota, 64 callers of ${name} all get an error that they can retry`, async (t) => {
    const { pair, client, primary, standby } = await open(t, { tailBytes: 4_194_304 })
    await pair.kill(standby)
    await pair.untilStatus(primary, isAt('witness'))
    const fillUp = async () => {
      for (;;) await client.call(name, args)
    }
    const refusal = () => fillUp().catch(({ code, outcome }) => `${code} ${outcome}`)
    const refusals = await Promise.all(Array.from({ length: 64 }, refusal))
    t.strictSame([...new Set(refusals)], ['ERR_HOTPAIR_OVERLOADED not-executed'])
    t.equal(await client.query('count'), 0)
  })
}

t.test('a witness that the pair has left elects nobody from its old tail', async (t) => {
  const { pair, client } = await open(t)
  const calls = load(client)
  const { arbiter: first } = pair.settings
  await calls.advance()
  await pair.kill('witness')
  await pair.startWitness('second')
  const { arbiter: second } = pair.settings
  await pair.kill()
  await pair.startBoth()
  await calls.advance()
  const { primary, standby } = await pair.roles()
  await pair.stop(standby)
  await calls.advance()
  await pair.kill(primary)

  await pair.startWitness()
  Object.assign(pair.settings, { arbiter: first }, aloneTiming)
  pair.start(standby)
  await pair.untilStatus(standby, ({ readiness }) => /witness has changed/.test(readiness.because))
  await pair.kill(standby)
  pair.settings.arbiter = second
  pair.start(standby)
  await calls.advance()
  await calls.check(t)
})

t.test('a restored backup can be forced if the tail is lost too', async (t) => {
  const { pair, client, primary, standby } = await open(t)
  const [backup, config] = [join(pair.folder, 'backup'), pair.configOf(primary)]
  await pair.kill(standby)
  for (const count of [1, 2, 3]) t.equal(await client.call('add'), count)
  t.has(await hotpair(t, ['backup', backup, '--config', config]), { code: 0 })
  await pair.kill([primary, 'witness'])
  rmSync(join(pair.diskOf(primary), 'storage'), { recursive: true })
  for (const name of readdirSync(pair.folder, { recursive: true }))
    if (name.endsWith('.tail')) rmSync(join(pair.folder, name))
  t.has(await hotpair(t, ['restore', backup, '--config', config]), { code: 0 })
  await pair.startWitness()
  for (const id of ids) pair.start(id)
  await pair.untilStatus(primary, ({ readiness }) => /has a backup.*force/.test(readiness.because))
  const force = (to) => pair.client(to).switchover({ to, force: true }, 30_000)
  await pair.untilStatus(standby, ({ readiness }) => /which is starting/.test(readiness.because))
  await t.rejects(force(standby), { code: 'ERR_HOTPAIR_FORCE', message: /better stored state/ })
  await force(primary)
  t.equal(await client.call('add'), 4)
  await pair.untilPaired()
})

for (const remedy of ['mount', 'force']) {
  t.test(`a restored backup beside an empty peer waits for a ${remedy}`, async (t) => {
    const { pair, client, primary, standby } = await open(t)
    const [backup, config] = [join(pair.folder, 'backup'), pair.configOf(primary)]
    const volume = join(pair.diskOf(standby), 'storage')
    await pair.kill(standby)
    t.equal(await client.call('add'), 1)
    t.has(await hotpair(t, ['backup', backup, '--config', config]), { code: 0 })
    t.equal(await client.call('add'), 2)
    await pair.kill(primary)
    rmSync(join(pair.diskOf(primary), 'storage'), { recursive: true })
    t.match(await hotpair(t, ['restore', backup, '--config', config]), {
      code: 0,
      out: `start both members and force member ${primary}`,
    })
    renameSync(volume, `${volume}.volume`)
    for (const id of ids) pair.start(id)
    await pair.untilStatus(primary, ({ readiness }) => /not mounted/.test(readiness.because))
    await eventually(() => pair.faultCodes.includes('ERR_HOTPAIR_STORAGE_WAITING'), 'the fault')

    if (remedy === 'force')
      await pair.client(primary).switchover({ to: primary, force: true }, 30_000)
    else {
      await pair.kill(standby)
      rmSync(volume, { recursive: true })
      renameSync(`${volume}.volume`, volume)
      pair.start(standby)
    }
    t.equal(await client.call('add'), remedy === 'force' ? 2 : 3)
    await pair.untilPaired()
  })
}

for (const disk of ['empty', 'restored']) {
  t.test(`the pair waits for the witness's volume if the other holder is ${disk}`, async (t) => {
    const { pair, client, primary, standby } = await open(t)
    const [backup, folder] = [join(pair.folder, 'backup'), join(pair.folder, 'witness')]
    await pair.kill(standby)
    t.equal(await client.call('add'), 1)
    t.has(await hotpair(t, ['backup', backup, '--config', pair.configOf(primary)]), { code: 0 })
    t.equal(await client.call('add'), 2)
    await pair.kill([primary, 'witness'])
    rmSync(pair.diskOf(primary), { recursive: true })
    if (disk === 'restored')
      t.has(await hotpair(t, ['restore', backup, '--config', pair.configOf(primary)]), { code: 0 })
    renameSync(folder, `${folder}.volume`)
    await pair.startWitness()
    Object.assign(pair.settings, aloneTiming)
    const waits = (id, reason) =>
      pair.untilStatus(id, ({ readiness }) => reason.test(readiness.because))
    pair.start(primary)
    await waits(primary, /; start member/)
    pair.start(standby)
    await waits(standby, /the witness has no record of that state/)

    await pair.kill('witness')
    rmSync(folder, { recursive: true })
    renameSync(`${folder}.volume`, folder)
    await pair.startWitness()
    t.equal(await client.call('add'), 3)
    await pair.untilPaired()
  })
}

t.test('a vote file that cannot be written is reported, and blocks no switchover', async (t) => {
  const { pair, primary, standby } = await open(t)
  await pair.stop(standby)
  const [path] = newestIn(join(pair.diskOf(standby), 'storage'), '.vote')
  rmSync(path)
  mkdirSync(path)
  pair.start(standby)
  const { problems } = await pair.untilStatus(primary, hasProblem('vote-failing'))
  t.match(problems, [{ member: standby, message: /cannot write .*\.vote/ }])
  for (const to of [standby, primary]) {
    await pair.untilReady(to)
    t.has(await pair.client(peerOf(to)).switchover({ to }, 30_000), { isDone: true })
  }
  rmSync(path, { recursive: true })
  await pair.untilStatus(standby, (status) => status.problems.length === 0)
})

t.test('the option is turned on and off one member at a time', async (t) => {
  const { pair, client, standby } = await open(t, { copies: 1 })
  const calls = load(client)
  pair.settings.storage.copies = 2
  await pair.restart(standby)
  await pair.untilStatus(standby, hasProblem('one-copy'))
  await pair.restart(peerOf(standby))
  await pair.untilStatus(
    standby,
    (status) => isAt('standby')(status) && status.problems.length === 0,
  )
  await calls.advance()
  pair.settings.storage.copies = 1
  await pair.roll()
  await pair.kill([(await pair.roles()).standby])
  await calls.advance()
  await pair.kill('witness')
  await calls.advance()
  await calls.check(t)
})

t.test('members with different limits pair, also without the witness', async (t) => {
  const { pair, client, standby } = await open(t)
  pair.settings.inFlight = 16
  await pair.restart(standby)
  await pair.untilPaired()
  await pair.kill('witness')
  await pair.kill([standby])
  pair.start(standby)
  t.equal(await client.call('add'), 1)
})

t.test('a member that was elected without the calls of one copy gives way', async (t) => {
  const { pair, client, primary, standby } = await open(t)
  await pair.kill(standby)
  await client.call('add')
  await pair.kill('witness')
  await pair.untilStatus(primary, hasProblem('no-second-copy'))
  await pair.client(primary).switchover({ to: primary, force: true }, 30_000)
  t.equal(await client.call('add'), 2)
  await pair.kill([primary])
  await pair.startWitness()
  pair.start(standby)
  await pair.untilStatus(standby, isAt('witness'))
  pair.start(primary)
  t.equal((await pair.untilPaired()).primary, primary)
  t.equal(await client.query('count'), 2)
})

/** The newest file with that extension, and its size. */
function newestIn(folder, extension) {
  const names = readdirSync(folder).filter((name) => name.endsWith(extension))
  const path = join(folder, names.sort(new Intl.Collator('en', { numeric: true }).compare).at(-1))
  return [path, statSync(path).size]
}

for (const [victim, code] of [
  ['standby', 'ERR_HOTPAIR_STORAGE_DAMAGED'],
  ['witness', 'ERR_HOTPAIR_STORAGE_WAITING'],
]) {
  t.test(`a ${victim} that has lost its last write does not count`, async (t) => {
    const { pair, client, primary, standby } = await open(t)
    const isWitness = victim === 'witness'
    if (isWitness) await pair.kill(standby)
    await client.call('add')
    const [path, size] = isWitness
      ? newestIn(join(pair.folder, 'witness'), '.tail')
      : newestIn(join(pair.diskOf(standby), 'storage'), '.log')
    await client.call('add')
    await pair.kill([primary, 'witness', ...(isWitness ? [] : [standby])])
    truncateSync(path, size)
    await pair.startWitness()
    pair.start(standby)
    await eventually(() => pair.faultCodes.includes(code), code)
    pair.start(primary)
    t.equal(await client.call('add'), 3)
  })
}

/** Returns a function that puts the copy back, as new files or over the present ones. */
function copyOf(folder) {
  const options = { recursive: true, filter: (path) => !statSync(path).isSocket() }
  const copy = `${folder}.copy`
  cpSync(folder, copy, options)
  return (isInPlace = false) => {
    if (isInPlace) return void execFileSync('cp', ['-a', `${copy}/.`, folder])
    rmSync(folder, { recursive: true })
    cpSync(copy, folder, options)
  }
}

/** Stops the process for the copy, so that no file vanishes meanwhile. */
async function copyOfRunning(pair, party, folder) {
  const { child } = pair.running[party]
  child.kill('SIGSTOP')
  await eventually(() => / T /.test(readFileSync(`/proc/${child.pid}/stat`, 'utf8')), 'the stop')
  const putBack = copyOf(folder)
  child.kill('SIGCONT')
  return putBack
}

/** Returns a function that resolves once a new file has replaced the one that is there now. */
async function watchFile(folder, suffix) {
  const birth = () => {
    const name = readdirSync(folder).find((each) => each.endsWith(suffix))
    return name && statSync(join(folder, name), { bigint: true }).birthtimeNs
  }
  await eventually(birth, suffix)
  const first = birth()
  return () => eventually(() => birth() !== first, `a new ${suffix}`)
}

const refusesCopy = (pair, id) =>
  pair.untilStatus(id, ({ readiness }) => /files are a copy/.test(readiness.because))

for (const isInPlace of [false, true]) {
  const how = isInPlace ? 'overwritten by' : 'replaced with'
  t.test(`a witness whose files are ${how} an old copy elects nobody`, async (t) => {
    const { pair, client, primary, standby } = await open(t)
    const folder = join(pair.folder, 'witness')
    await pair.kill(standby)
    await client.call('add')
    const putBack = await copyOfRunning(pair, 'witness', folder)
    const untilRenewed = await watchFile(folder, '.identity')
    t.equal(await client.call('add'), 2)
    if (isInPlace) await untilRenewed()
    await pair.kill([primary, 'witness'])
    putBack(isInPlace)
    await pair.startWitness()
    pair.start(standby)
    await refusesCopy(pair, standby)
    pair.start(primary)
    t.equal(await client.call('add'), 3, 'the members vote')
  })

  t.test(`a member whose files are ${how} an old copy does not count`, async (t) => {
    const { pair, client, primary, standby } = await open(t)
    const folder = join(pair.diskOf(primary), 'storage')
    await pair.kill(standby)
    await client.call('add')
    await watchFile(folder, 'log-end.note')
    const putBack = await copyOfRunning(pair, primary, folder)
    const untilRenewed = await watchFile(folder, 'log-end.note')
    t.equal(await client.call('add'), 2)
    if (isInPlace) await untilRenewed()
    await pair.kill([primary, 'witness'])
    putBack(isInPlace)
    for (const id of ids) pair.start(id)
    const waiting = ['ERR_HOTPAIR_STORAGE_DAMAGED', 'ERR_HOTPAIR_STORAGE_WAITING']
    await eventually(() => waiting.every((code) => pair.faultCodes.includes(code)), 'both faults')
    await pair.startWitness()
    t.equal(await client.call('add'), 3)
    await pair.untilPaired()
    await pair.kill([...ids, 'witness'])
    for (const id of ids) pair.start(id)
    t.equal(await client.call('add'), 4, 'it votes again once it has joined')
  })
}

/** As for a volume that is not mounted. Returns a function that mounts it. A rename makes no copy. */
function unmount(folder) {
  renameSync(folder, `${folder}.volume`)
  mkdirSync(folder, { mode: 0o700 })
  return () => {
    rmSync(folder, { recursive: true })
    renameSync(`${folder}.volume`, folder)
  }
}

function untilRecorded({ folder }) {
  const isRecord = (name) => name.endsWith('.record')
  return eventually(() => readdirSync(join(folder, 'witness')).some(isRecord), 'the record')
}

const startParty = (pair, name) => (name === 'witness' ? pair.startWitness() : pair.start(name))

for (const [late, behind, reason] of [
  ['witness', 'standby', /the witness has no record of that state/],
  ['standby', 'primary', /has files from before its storage folder was last replaced/],
  ['standby', 'witness', /files from before its storage folder was last replaced/],
]) {
  t.test(`a ${late}'s former folder and the ${behind} wait for the other holder`, async (t) => {
    const { pair, client, ...roles } = await open(t, { timing: shortTiming })
    const [party, lagging] = [late, behind].map((name) => roles[name] ?? name)
    const holder = [...ids, 'witness'].find((name) => name !== party && name !== lagging)
    await client.call('add')
    await pair.kill(party)
    const mount = unmount(party === 'witness' ? join(pair.folder, party) : pair.diskOf(party))
    await startParty(pair, party)
    await untilRecorded(pair)
    await pair.untilReady(roles.standby)
    await pair.kill(lagging)
    t.equal(await client.call('add'), 2)
    await pair.kill([party, holder])
    mount()
    for (const name of [party, lagging]) await startParty(pair, name)
    const asked = lagging === 'witness' ? party : lagging
    await pair.untilStatus(asked, ({ readiness }) => reason.test(readiness.because))
    const next = client.call('add')
    t.equal(await Promise.race([next, sleep(2_000, 'waits')]), 'waits')
    await startParty(pair, holder)
    t.equal(await next, 3)
    await pair.untilPaired()
  })
}

t.test('two folders from before a force wait beside the forced member', async (t) => {
  const { pair, client, primary, standby } = await open(t)
  const [backup, config] = [join(pair.folder, 'backup'), pair.configOf(primary)]
  const force = (to) => pair.client(to).switchover({ to, force: true }, 30_000)
  const untilReason = (id, reason) =>
    pair.untilStatus(id, ({ readiness }) => reason.test(readiness.because))
  await client.call('add')
  t.has(await hotpair(t, ['backup', backup, '--config', config]), { code: 0 })
  await pair.kill([...ids, 'witness'])
  unmount(pair.diskOf(primary))
  const mounts = [pair.diskOf(standby), join(pair.folder, 'witness')].map(unmount)
  t.has(await hotpair(t, ['restore', backup, '--config', config]), { code: 0 })
  for (const name of ['witness', ...ids]) await startParty(pair, name)
  await untilReason(primary, /has a backup.*force/)
  await force(primary)
  await pair.untilPaired()
  t.equal(await client.call('add'), 2)
  await pair.kill([...ids, 'witness'])
  for (const mount of mounts) mount()
  pair.start(primary)
  await untilReason(primary, /has recovered/)
  pair.start(standby)
  await untilReason(standby, /has another history/)
  await pair.startWitness()
  await untilReason(standby, RegExp(`the witness has that of member ${standby}`))
  await untilReason(primary, /files from before its storage folder was last replaced/)
  await t.rejects(force(standby), { code: 'ERR_HOTPAIR_FORCE', message: /another history/ })
  await pair.kill([standby])
  await force(primary)
  t.equal(await client.call('add'), 3)
})

t.test('a volume that is mounted under a waiting member brings its vote file', async (t) => {
  const { pair, client, primary, standby } = await open(t, { timing: shortTiming })
  const witnessFolder = join(pair.folder, 'witness')
  await pair.kill('witness')
  const mountWitness = unmount(witnessFolder)
  await pair.startWitness()
  await untilRecorded(pair)
  await pair.kill(standby)
  t.equal(await client.call('add'), 1)
  await pair.kill([primary, 'witness'])
  mountWitness()
  await pair.startWitness()
  const mount = unmount(join(pair.diskOf(standby), 'storage'))
  pair.start(standby)
  await pair.untilStatus(standby, ({ readiness }) => /pair has run before/.test(readiness.because))
  mount()
  await pair.untilStatus(standby, ({ readiness }) =>
    /witness has no record/.test(readiness.because),
  )
  pair.start(primary)
  t.equal(await client.call('add'), 2)
})

t.test('one force continues a copy with the calls of the tail, in a new history', async (t) => {
  const { pair, client, primary, standby } = await open(t, { timing: shortTiming })
  await pair.kill(standby)
  await client.call('add')
  await pair.kill(primary)
  copyOf(join(pair.diskOf(standby), 'storage'))()
  pair.start(standby)
  await eventually(() => pair.faultCodes.includes('ERR_HOTPAIR_STORAGE_DAMAGED'), 'the fault')
  const force = () =>
    pair
      .client(standby)
      .switchover({ to: standby, force: true }, 30_000)
      .catch((error) => {
        // The witness must not have heard the primary for a window.
        if (!/just heard a primary/.test(error.message)) throw error
      })
  await eventually(force, 'the force')
  t.ok(pair.faultCodes.includes('ERR_HOTPAIR_STORAGE_LOSS'))
  t.equal(await client.query('count'), 1)
})

t.test('a member that joins beside copied notes counts at once', async (t) => {
  const { pair, client, standby } = await open(t)
  const folder = join(pair.diskOf(standby), 'storage')
  await pair.stop(standby)
  copyOf(folder)()
  for (const name of readdirSync(folder)) if (/^\d/.test(name)) rmSync(join(folder, name))
  pair.start(standby)
  await pair.untilPaired()
  await client.call('add')
  await pair.kill([...ids, 'witness'])
  for (const id of ids) pair.start(id)
  t.equal(await client.call('add'), 2)
})

t.test('the primary reports a copy that appears under a running witness', async (t) => {
  const { pair, primary } = await open(t)
  const folder = join(pair.folder, 'witness')
  const path = join(
    folder,
    readdirSync(folder).find((name) => name.endsWith('.identity')),
  )
  const text = readFileSync(path)
  const putBack = () => {
    writeFileSync(`${path}.copy`, text)
    renameSync(`${path}.copy`, path)
  }
  // A renewal that is under way may replace the copy.
  const { problems } = await pair.untilStatus(primary, (status) => {
    putBack()
    return hasProblem('tail-failing')(status)
  })
  t.match(problems.find(({ kind }) => kind === 'tail-failing').message, /files are a copy/)
  rmSync(path)
  await pair.untilStatus(primary, (status) => !hasProblem('tail-failing')(status))
})

t.test('moved folders count again once their notes are deleted', async (t) => {
  const { pair, client, primary, standby } = await open(t)
  await pair.kill(standby)
  await client.call('add')
  await pair.kill(primary)
  await pair.stop('witness')
  const folders = [join(pair.folder, 'witness'), join(pair.diskOf(standby), 'storage')]
  for (const folder of folders) copyOf(folder)()
  for (const name of ['log-end.note', 'last-write.note'])
    rmSync(join(folders[1], name), { force: true })
  await pair.startWitness()
  pair.start(standby)
  await refusesCopy(pair, standby)
  for (const name of readdirSync(folders[0]))
    if (name.endsWith('.identity')) rmSync(join(folders[0], name))
  t.equal(await client.call('add'), 2, 'the tail was kept')
})

t.test(
  'a note that is deleted comes back, and one that cannot be written is reported',
  async (t) => {
    const { pair, client, standby } = await open(t)
    const path = join(pair.diskOf(standby), 'storage', 'last-write.note')
    const afterCall = (holds) => () => client.call('add').then(holds)
    rmSync(path)
    await eventually(
      afterCall(() => existsSync(path)),
      'the note is back',
    )
    const running = pair.running[standby].child
    running.kill('SIGSTOP')
    rmSync(path)
    mkdirSync(path)
    running.kill('SIGCONT')
    await eventually(
      afterCall(() => pair.faultCodes.includes('ERR_HOTPAIR_FOLDER')),
      'a fault',
    )
    t.ok(await client.call('add'))
  },
)

t.test('a rewrite and expiry leave the rest of the tail to commands', async (t) => {
  const { pair, client } = await open(t, { tailBytes: 1_048_576 })
  const release = (name, options) =>
    pair.write(
      name,
      `import { table } from '${import.meta.resolve('hotpair/service')}'
      export default {
        tables: { rows: table(), items: table(${options}) },
        commands: {
          add: ({ rows }) => rows.update('count', (count) => count + 1, 0),
          fill({ items }, { first, until }) {
            for (let id = first; id < first + 2_000; id += 1) items.set(id, { until, text: 'x'.repeat(200) })
          },
        },
        queries: { size: ({ items }) => items.size },
      }`,
    )
  pair.module = release('first.mjs', '')
  await pair.roll()
  for (let first = 0; first < 60_000; first += 2_000)
    await client.call('fill', { first, until: 1e12 })
  const isRewriting = (found) => JSON.stringify(found).includes('"isRewriting":true')
  const status = (id) => pair.client(id).memberStatus()
  const deploy = async (module) => {
    const { primary: former, standby: next } = await pair.untilPaired()
    pair.module = module
    await pair.restart(next)
    await pair.untilPaired()
    await pair.stop(former)
    return { former, next }
  }
  const rewrite = await deploy(release('second.mjs', '{ version: 2, migrate: (row) => row }'))
  await pair.untilStatus(rewrite.next, hasProblem('tail-high'))
  for (let count = 1; count <= 20; count += 1) t.equal(await client.call('add'), count)
  const paused = await status(rewrite.next)
  t.strictSame([isRewriting(paused), hasProblem('tail-full')(paused)], [true, false])
  pair.start(rewrite.former)
  await pair.untilStatus(rewrite.next, (found) => !isRewriting(found))
  const expiry = await deploy(
    release('third.mjs', "{ version: 2, migrate: (row) => row, expires: { field: 'until' } }"),
  )
  await pair.untilStatus(expiry.next, hasProblem('tail-high'))
  for (let count = 21; count <= 40; count += 1) t.equal(await client.call('add'), count)
  t.ok((await client.query('size')) > 0)
  pair.start(expiry.former)
  await eventually(async () => (await client.query('size')) === 0, 'all rows have expired')
})

t.test('a primary whose code is older than a table hands over to newer code', async (t) => {
  const { pair, client, primary: older, standby: newer } = await open(t)
  const newSource = source.replace('table()', 'table({ version: 2, migrate: (row) => row })')
  t.equal(await client.call('add'), 1)
  const modules = [pair.module, pair.write('newer.mjs', newSource)]
  pair.module = modules[1]
  await pair.restart(newer)
  await pair.untilPaired()
  await pair.stop(older)
  t.equal(await client.call('add'), 2)
  pair.module = modules[0]
  pair.start(older)
  await pair.untilPaired()
  await pair.stop(newer)
  await t.rejects(client.call('add'), { code: 'ERR_HOTPAIR_TABLE_VERSION' })
  pair.module = pair.write('other.mjs', source.replace('rows: table()', 'other: table()'))
  pair.start(newer)
  await pair.untilPaired()
  await sleep(2_000)
  t.equal((await pair.roles()).primary, older, 'not to code without that table')
  pair.module = modules[1]
  await pair.restart(newer)
  await eventually(async () => (await client.query('count').catch(() => 0)) === 2, 'an answer')
  t.equal(await client.call('add'), 3)
})
