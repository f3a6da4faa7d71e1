/**
 * An arbiter that has lost its record, such as a witness whose disk was not mounted. A healthy pair
 * keeps working, no claim is granted and no state is lost. An operator recovers with `force`
 * (docs/PROTOCOL.md, section 21).
 */

import t from 'tap'
import { type MemberId, millis, peerOf } from '#lib/util/branded.js'
import { SimArbiter } from './arbiter.js'
import { Play, windowMs } from './play.js'
import { SimDisk } from './record-disk.js'

interface State {
  readonly taken: number[]
}

/** A whole pair that has worked, and whose arbiter has then lost its record. */
async function play(hasFolders = false) {
  let arbiter: SimArbiter | undefined
  const disk = () => new SimDisk(() => millis(0.1))
  const made = new Play<State>({
    seed: 5,
    arbiter: (clock) => {
      const delay = () => millis(0.1)
      arbiter = new SimArbiter({ clock, delay, timeoutMs: 100, pushesChanges: true })
      return arbiter
    },
    ...(hasFolders && { disks: { a: disk(), b: disk() } }),
    app: () => ({
      init: () => ({ taken: [] }),
      process: (state, { data }) =>
        void state.taken.push(Number.parseInt(Buffer.from(data).toString(), 10)),
      deliver: () => {},
    }),
  })
  await made.whole()
  await work(made)
  arbiter?.forget()
  await work(made)
  const { primary } = made.pair
  if (primary === undefined) throw new Error('there is no primary')
  return { made, former: primary.id }
}

async function work(made: Play<State>): Promise<void> {
  for (let fed = 0; fed < 50; fed += 1) {
    made.feed()
    await made.run(0.5)
  }
  await made.run(20)
}

/** Inputs that were accepted but are missing from the primary's state. */
function lost(made: Play<State>): readonly number[] {
  const taken = new Set(made.state()?.taken)
  return [...made.accepted].filter((input) => !taken.has(input))
}

function force(made: Play<State>, id: MemberId): void {
  made.pair.member(id)?.runtime.post({ type: 'force-asked' })
}

t.test('a healthy pair keeps working', async (t) => {
  const { made } = await play()
  t.ok(made.pair.isPaired)
  t.equal(made.accepted.size, 100)
  t.strictSame(lost(made), [])
})

t.test('the standby of a dead primary waits until it is forced', async (t) => {
  const { made, former } = await play()
  const successor = peerOf(former)
  made.pair.kill(former)
  await made.run(10 * windowMs)
  t.equal(made.pair.member(successor)?.role, 'standby')
  force(made, successor)
  await made.run(2 * windowMs)
  t.equal(made.pair.primary?.id, successor)
  await made.whole()
  await work(made)
  t.ok(made.pair.isPaired, 'and pairs again, by the record that it has written')
  t.strictSame(lost(made), [])
})

t.test('a primary whose standby is dead sends nothing, and is forced', async (t) => {
  const { made, former } = await play()
  made.pair.kill(peerOf(former))
  await made.run(10 * windowMs)
  made.pair.start(peerOf(former))
  await made.run(10 * windowMs)
  t.notOk(made.pair.isPaired, 'a returning member is not admitted')
  t.equal(made.pair.member(former)?.mode, 'paired')
  force(made, former)
  await made.run(2 * windowMs)
  t.equal(made.pair.primary?.id, former)
  await made.whole()
  await work(made)
  t.ok(made.pair.isPaired)
  t.strictSame(lost(made), [])
})

t.test('a restarted member trusts its own folder', async (t) => {
  const { made, former } = await play(true)
  const other = peerOf(former)
  for (const id of ['a', 'b'] as const) made.pair.cutFrom(id)
  made.pair.kill(former)
  await made.run(windowMs)
  made.pair.start(former)
  await made.run(20 * windowMs)
  t.equal(made.pair.member(former)?.role, 'starting', 'the peer may hold the state')
  for (const id of ['a', 'b'] as const) made.pair.heal(id)
  await made.run(10 * windowMs)
  t.equal(made.pair.primary, undefined, 'and cannot get a claim granted either')
  force(made, other)
  await made.run(20 * windowMs)
  t.equal(made.pair.primary?.id, other)
  t.ok(made.pair.isPaired)
  t.strictSame(lost(made), [])
})
