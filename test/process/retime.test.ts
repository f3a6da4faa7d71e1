// suite: integration, timed
/**
 * `retime` with the real addon: embedded, in a unit process, and with released units and servers.
 *
 * Members start with times so long that nothing awaited here could happen under them.
 */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { parseMemberOptions } from '#lib/config/index.js'
import { openMemberHeartbeat } from '#lib/member/heartbeat.js'
import { type Heartbeat, openHeartbeat } from '#lib/native/heartbeat.js'
import type { HeartbeatTiming } from '#lib/ports/heartbeat.js'
import { incarnationOf } from '#lib/util/branded.js'
import { freePort } from '../free-port.js'
import { eventually, heartbeatOptions, presenceOf } from '../native/heartbeat-options.js'
import { installFormer, releases, skip } from './former.js'

const slow: HeartbeatTiming = { heartbeatMs: 10_000, windowMs: 120_000, hangAfterMs: 600_000 }
/** The limits leave room for a busy machine. */
const fast: HeartbeatTiming = { heartbeatMs: 20, windowMs: 2_500, hangAfterMs: 2_500 }
const host = '127.0.0.1'
const current = fileURLToPath(new URL('../../../dist', import.meta.url))

/** Runs until its stdin closes. The kept copy of 0.1.0 has no `hotpair unit` command. */
const unitProgram = `
  const { openUnit } = await import(process.argv[1])
  const unit = openUnit(process.argv[2], { notifySocket: '', watchdogMicros: 0 }, () => {})
  process.stdin.resume().on('end', () => unit.close())
  console.log('listening')`

/** Starts a permanent unit from the build in `dist`, and resolves with its socket. */
async function startUnit(t: Test, dist: string): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'hotpair-retime-'))
  const socket = join(folder, 'unit')
  const module = pathToFileURL(join(dist, 'native/unit.js')).href
  const unit = spawn(process.execPath, ['--input-type=module', '-e', unitProgram, module, socket], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  const exited = once(unit, 'exit')
  t.teardown(async () => {
    unit.kill('SIGKILL')
    await exited
    rmSync(folder, { recursive: true, force: true })
  })
  await once(unit.stdout, 'data')
  return socket
}

/** Primary `a`, in the unit at `unitSocket` if given, and an embedded standby `b`. */
async function openPair(t: Test, unitSocket?: string) {
  const ports = { a: await freePort(), b: await freePort() }
  const moves: string[] = []
  const open = async (member: 'a' | 'b', socket?: string) => {
    // While the data port accepts connections, closed heartbeat ports do not mean a dead process.
    const data = createServer((connection) => connection.destroy()).listen(ports[member] + 1, host)
    t.teardown(() => void data.close())
    await once(data, 'listening')
    const config = parseMemberOptions({
      pair: 'retime',
      arbiter: 'none',
      member,
      members: { a: `${host}:${ports.a}`, b: `${host}:${ports.b}` },
      app: { init: () => ({}), process: () => {}, deliver: () => {} },
      ...slow,
      ...(socket === undefined ? { unit: 'embedded' } : { unit: 'process', unitSocket: socket }),
    })
    const heartbeat = await openMemberHeartbeat(
      config,
      incarnationOf(member === 'a' ? 1n : 3n),
      { self: [host], peer: [host] },
      { ring: () => {}, moved: (place) => moves.push(place), stuck: (error) => t.error(error) },
    )
    t.teardown(() => heartbeat.close())
    return heartbeat
  }
  const [a, b] = [await open('a', unitSocket), await open('b')]
  // Also before the first announcement.
  b.retime({ ...slow, heartbeatMs: 9_000 })
  a.announce(presenceOf(1001, 'primary'))
  b.announce(presenceOf(1001, 'standby'))
  a.openGate()
  a.arm(1001n)
  await eventually('both are heard', () => [a, b].every((each) => each.view().heardAtMs > 0))
  return { a, b, moves }
}

type Pair = Awaited<ReturnType<typeof openPair>>

async function sends(heartbeat: Pair['a'], count: number): Promise<void> {
  const sent = () => heartbeat.statistics().links[0]?.udp.sent ?? 0
  const before = sent()
  await eventually(`${count} heartbeats`, () => sent() >= before + count)
}

function isUndisturbed(t: Test, { a, b }: Pair): void {
  for (const each of [a, b]) t.has(each.view(), { verdictAtMs: 0, stallCount: 0, gateLapses: 0 })
  t.ok(a.isGateOpen())
}

/** Blocks the event loop, which the heartbeat threads do not need, until `holds` is true. */
function blockUntil(holds: () => boolean): boolean {
  const word = new Int32Array(new SharedArrayBuffer(4))
  const guard = performance.now() + 20_000
  while (!holds() && performance.now() < guard) Atomics.wait(word, 0, 0, 5)
  return holds()
}

for (const place of ['embedded', 'process']) {
  t.test(`${place}: the new times govern, and the change disturbs nothing`, async (t) => {
    const pair = await openPair(t, place === 'process' ? await startUnit(t, current) : undefined)
    const { a, b, moves } = pair
    for (const timing of [fast, slow, fast]) {
      a.retime(timing)
      // Races with the heartbeat thread's change.
      a.openGate()
      b.retime(timing)
      if (timing === fast) await sends(a, 20)
      isUndisturbed(t, pair)
    }
    t.same(moves, [])
    t.ok(blockUntil(() => b.view().verdict === 'hung'))
    b.announce(presenceOf(1001, 'standby', true))
    t.ok(
      blockUntil(() => a.view().steppedDownEpoch === 1001n),
      'the epoch is still armed',
    )
    b.close()
    await eventually('the verdict on silence', () => a.view().verdict === 'unreachable')
  })
}

for (const version of Object.keys(releases)) {
  const install = () => installFormer(version)

  t.test(`a unit of ${version} takes on the new timing`, { skip }, async (t) => {
    const pair = await openPair(t, await startUnit(t, install()))
    const { unitPid } = pair.a
    pair.a.retime({ ...slow })
    t.same(pair.moves, [])
    pair.a.retime(fast)
    pair.b.retime(fast)
    await sends(pair.a, 20)
    t.same(pair.moves, version < '0.3.0' ? ['process'] : [], 'an older one is attached again')
    t.equal(pair.a.unitPid, unitPid)
    isUndisturbed(t, pair)
  })

  t.test(`a server of ${version} attaches to the current unit`, { skip }, async (t) => {
    const former = await import(pathToFileURL(join(install(), 'native/heartbeat.js')).href)
    const [portA, portB] = [await freePort(), await freePort()]
    const unit = await startUnit(t, current)
    const a: Heartbeat = former.openHeartbeat(
      heartbeatOptions('a', portA, portB, { unit }),
      () => {},
    )
    const b = openHeartbeat(heartbeatOptions('b', portB, portA), () => {})
    t.teardown(() => {
      for (const each of [a, b]) each.close()
    })
    a.announce(presenceOf(1001, 'primary'))
    b.announce(presenceOf(1001, 'standby'))
    a.openGate()
    await eventually('both are heard', () => [a, b].every((each) => each.view().heardAtMs > 0))
    t.ok(a.unitPid > 0 && a.isGateOpen())
  })
}
