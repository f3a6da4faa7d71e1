/** Worlds for scripted tests. A violation in any of them fails the test that has created it. */

import assert from 'node:assert/strict'
import t from 'tap'
import { peerOf } from '#lib/util/branded.js'
import { maxPacketBytes } from '#lib/wire/limits.js'
import { writeMessage } from '#lib/wire/message.js'
import { PacketDecoder, PacketWriter } from '#lib/wire/packet.js'
import { readMessage } from '#lib/wire/read-message.js'
import type { Mode } from './seeds.js'
import { calm, withStorage } from './settings.js'
import { runSeeds } from './swarm/pool.js'
import { ids, type Outcome, World, type WorldOptions } from './world.js'

export const { windowMs } = calm
/** That of `solo` and `paired`. */
export const hangAfterMs = 150

const worlds: World[] = []

// Simulations may get only the processor time that other tests leave.
t.setTimeout(3_600_000)
t.afterEach(() => {
  for (const { outputs, findings, settings } of worlds.splice(0)) {
    outputs.checkRepeats()
    assert.deepEqual(
      findings.violations,
      [],
      `seed ${settings.seed}: ${JSON.stringify(findings.violations[0])}`,
    )
  }
})

export function createWorld<State>(options: WorldOptions<State>): World<State> {
  const world = new World(options)
  worlds.push(world)
  return world
}

/** A world with the test's own `app`, and clocks that drift. No member runs yet. */
export function withApp<State>(options: WorldOptions<State>): World<State> {
  const sizes = { inFlight: 64, queueBytes: 65_536, unacknowledgedBytes: 65_536, chunks: 1 }
  return createWorld({ ...sizes, digestEvery: 20, rateA: 1.0001, rateB: 0.9999, ...options })
}

/** The log workload with `a` as solo primary. Its `inputs` begin to arrive when time next passes. */
export async function solo({ inputs = 400, changeOrder = (_) => ({}), ...options } = {}) {
  const world = createWorld({
    ...{ hangAfterMs, digestEvery: 50, ...options },
    changeOrder: (order) => ({
      ...{ sizes: [30, order.seq % 3 === 1 ? 30 : 0], throws: false, diverges: false },
      ...changeOrder(order),
    }),
  })
  world.start('a')
  await world.until(() => world.pair.primary, 1_000, 1)
  world.workload.feeder.allow(inputs)
  return world
}

/** As `solo`, after `b` has joined under load. */
export async function paired(options = {}) {
  const world = await solo(options)
  await world.run(20)
  assert.ok(await world.pairUp())
  await world.run(10)
  return world
}

/** Starts both members, and lets the pair work for `ms`. */
export async function started(world: World, ms = 600) {
  world.start(...ids)
  if (!(await world.until(() => world.pair.isPaired))) throw new Error(world.describe())
  await world.run(ms)
  const primary = world.pair.primary.id
  return { world, primary, standby: peerOf(primary) }
}

/** The chain workload with storage. No member runs yet. */
export const stored = (options: WorldOptions = {}) => createWorld({ ...withStorage, ...options })

/** As `stored`, after `a` has been the primary of a pair for `ms`. */
export async function storedPair(options: WorldOptions, ms: number) {
  const { world, primary } = await started(stored(options), 0)
  if (primary === 'b') world.switchover(1_000)
  await world.until(() => world.pair.isPaired && world.pair.primary.id === 'a')
  await world.run(ms)
  return world
}

/** Starts the members that are down. The pair must settle and pass the final checks. */
export async function assertClean(t, world: World, what = `seed ${world.settings.seed}`) {
  world.start(...ids)
  await world.finish(world.settings.sync ? 60_000 : 5_000)
  t.same(world.findings.violations, [], what)
}

/** As `assertClean`, and not even an excused input is lost. */
export async function assertNothingLost(t, world: World) {
  await assertClean(t, world)
  t.equal(world.judge.lostInputs, 0)
}

/** `outcome` is from this thread, which has run other seeds before. */
export async function assertRepeats(t, mode: Mode, seed: number, outcome: Outcome) {
  const results = await runSeeds({ mode, first: seed, count: 1, threads: 1, keepsTrail: true })
  t.same(results, [{ seed, ...outcome }], `seed ${seed} repeats alone on a new thread`)
}

/**
 * Lists the messages that `id` receives from now on, in place of any earlier call. `onMessage` sees each
 * before the member does, and may return another, or false to drop it.
 */
export function tapLink(world: World, id, onMessage = (_message) => {}) {
  const messages = []
  world.pair.options.onData = (body, to, pass) => {
    if (to !== id) return pass(body)
    messages.push(readMessage(new Uint8Array(body)))
    const other = onMessage(messages.at(-1))
    if (other === undefined) return pass(body)
    const writer = new PacketWriter(maxPacketBytes)
    if (other) writeMessage(writer, other)
    new PacketDecoder(maxPacketBytes).push(writer.take(), pass)
  }
  return messages
}

export const codesOf = ({ faults }: World) => [...new Set(faults.map(({ error }) => error.code))]
export const faultsOf = ({ faults }: World) => faults.map(({ id, error }) => `${id} ${error.code}`)
export const storageOf = ({ pair }: World, id) => pair.member(id).server.storage
export const roleOf = ({ pair }: World, id) => pair.member(id)?.role

/** For the option `memory`. */
export const heapForOneState = () => ({
  room: () => ({ freeBytes: 1e9, freeHeapBytes: 1e6, heapBytes: 1e8, dataBytes: 1e8 }),
  collect() {},
})
