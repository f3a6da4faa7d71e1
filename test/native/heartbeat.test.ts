// suite: quick, timed
/**
 * The heartbeat through JavaScript: two members in one process, then a peer in a child process that
 * is killed or stopped. The failure detector is tested in C++; these tests check that its results
 * reach JavaScript.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { type Heartbeat, openHeartbeat } from '#lib/native/heartbeat.js'
import { loadBinding } from '#lib/native/load.js'
import { freePort } from '../free-port.js'
import { eventually, heartbeatOptions, intervalMicros, windowMicros } from './heartbeat-options.js'

const child = fileURLToPath(new URL('./heartbeat-child.js', import.meta.url))
const windowMs = windowMicros / 1_000

interface Opened {
  readonly heartbeat: Heartbeat
  notifications: number
}

function open(t: Test, ...options: Parameters<typeof heartbeatOptions>): Opened {
  const opened = {
    notifications: 0,
    heartbeat: openHeartbeat(heartbeatOptions(...options), () => {
      opened.notifications++
    }),
  }
  t.teardown(() => opened.heartbeat.close())
  return opened
}

/** Both members in this process, alive to each other. */
async function openPair(t: Test): Promise<[Opened, Opened]> {
  const [portA, portB] = [await freePort(), await freePort()]
  const a = open(t, 'a', portA, portB)
  const b = open(t, 'b', portB, portA)
  a.heartbeat.announce(new Uint8Array(128).fill(1))
  b.heartbeat.announce(new Uint8Array(128).fill(2))
  await eventually('both alive', () =>
    [a, b].every(({ heartbeat }) => {
      const view = heartbeat.view()
      return view.suspicion === 'alive' && view.linksUp === 1
    }),
  )
  return [a, b]
}

/** A member in a process of its own that this process hears. */
async function spawnPeer(t: Test, change = {}): Promise<[Heartbeat, ChildProcess]> {
  const [portA, portB] = [await freePort(), await freePort()]
  const peer = spawn(process.execPath, [child, 'a', `${portA}`, `${portB}`], {
    stdio: ['ignore', 'ignore', 'inherit'],
  })
  const gone = once(peer, 'exit')
  t.teardown(() => {
    peer.kill('SIGKILL')
    return gone
  })
  const { heartbeat } = open(t, 'b', portB, portA, change)
  heartbeat.announce(new Uint8Array(128).fill(2))
  await eventually('the peer is heard', () => {
    const view = heartbeat.view()
    return view.suspicion === 'alive' && view.linksUp === 1
  })
  return [heartbeat, peer]
}

const nowMs = () => Number(loadBinding().monotonicNanos()) / 1e6

t.test('members hear each other, see announcements and are notified', async (t) => {
  const [a, b] = await openPair(t)
  t.strictSame(b.heartbeat.view().presence, new Uint8Array(128).fill(1))
  t.strictSame(a.heartbeat.view().presence, new Uint8Array(128).fill(2))
  await eventually('both are notified', () => a.notifications > 0 && b.notifications > 0)
  const notifications = b.notifications
  a.heartbeat.announce(new Uint8Array(128).fill(9))
  await eventually('notified of the announcement', () => b.notifications > notifications)
  await eventually('the announcement', () => b.heartbeat.view().presence[0] === 9)
  const view = b.heartbeat.view()
  t.ok(view.peerIncarnation > 0n && view.goneIncarnation === 0n)
  t.ok(view.answeredSeq > 0n && view.ownSeq >= view.answeredSeq)
  t.ok(view.heardAtMs > 0 && view.heardAtMs <= nowMs())
  t.equal(view.refused, 0)
  await eventually('a round trip', () => b.heartbeat.view().roundTripMs > 0)
})

t.test('counters travel with the heartbeats', async (t) => {
  const [a, b] = await openPair(t)
  a.heartbeat.setCounters(new Uint8Array(32).fill(5))
  await eventually('the counters', () => b.heartbeat.view().peerCounters[31] === 5)
})

t.test('a view is a copy of the board', async (t) => {
  const [, b] = await openPair(t)
  const view = b.heartbeat.view()
  view.presence.fill(0xff)
  t.equal(b.heartbeat.view().presence[0], 1)
})

t.test('the gate opens and closes, and is closed after close()', async (t) => {
  const [a] = await openPair(t)
  t.equal(a.heartbeat.isGateOpen(), false)
  a.heartbeat.openGate()
  t.equal(a.heartbeat.isGateOpen(), true)
  const seq = a.heartbeat.view().ownSeq
  // Longer than the gate is valid without a renewal.
  const count = BigInt(windowMicros / intervalMicros + 5)
  await eventually('heartbeats', () => a.heartbeat.view().ownSeq > seq + count)
  t.equal(a.heartbeat.isGateOpen(), a.heartbeat.view().gateLapses === 0)
  a.heartbeat.closeGate()
  t.equal(a.heartbeat.isGateOpen(), false)
  a.heartbeat.openGate()
  a.heartbeat.close()
  t.equal(a.heartbeat.isGateOpen(), false)
})

t.test('after close() calls throw, and the last view stays available', async (t) => {
  const [a, b] = await openPair(t)
  a.heartbeat.close()
  a.heartbeat.close()
  t.equal(a.heartbeat.view().suspicion, 'alive')
  for (const act of [
    () => a.heartbeat.announce(new Uint8Array(128)),
    () => a.heartbeat.setCounters(new Uint8Array(32)),
    () => a.heartbeat.probe(),
    () => a.heartbeat.setPeerHost(0, '127.0.0.1'),
    () => a.heartbeat.openGate(),
  ]) {
    t.throws(act, { name: 'NativeError', code: 'ERR_HOTPAIR_CLOSED' })
  }
  a.heartbeat.closeGate()
  await eventually('b finds a gone', () => b.heartbeat.view().verdict === 'process-gone')
})

t.test('a closed board is detached', async (t) => {
  const port = await freePort()
  const handle = loadBinding().openHeartbeat(heartbeatOptions('a', port, port + 2), () => {})
  const board = handle.board
  t.equal(board.byteLength, loadBinding().facts.board.bytes)
  handle.close()
  t.equal(board.byteLength, 0)
  t.equal(handle.board.byteLength, 0)
  t.throws(() => handle.announce(new Uint8Array(128)), { code: 'ERR_HOTPAIR_CLOSED' })
})

t.test('the bound gate check outlives its heartbeat', async (t) => {
  const port = await freePort()
  const handle = loadBinding().openHeartbeat(heartbeatOptions('a', port, port + 2), () => {})
  const isGateOpen = handle.gateQuestion()
  t.equal(isGateOpen(), false)
  handle.openGate()
  t.equal(isGateOpen(), true)
  t.equal(isGateOpen.call({}), true, 'it has no receiver')
  handle.close()
  t.equal(isGateOpen(), false)
  t.equal(handle.gateQuestion()(), false, 'one that is made afterwards, too')
})

t.test('a foreign receiver is refused', async (t) => {
  const port = await freePort()
  const handle = loadBinding().openHeartbeat(heartbeatOptions('a', port, port + 2), () => {})
  t.teardown(() => handle.close())
  for (const receiver of [{}, Object.create(handle), loadBinding().openOutbox(1 << 20), null]) {
    t.throws(() => handle.gateQuestion.call(receiver), TypeError)
    t.throws(() => handle.close.call(receiver), TypeError)
  }
  t.throws(() => Reflect.construct(handle.constructor, []), TypeError)
})

t.test('a port that another holds is an address in use', async (t) => {
  const port = await freePort()
  open(t, 'a', port, port + 2)
  t.throws(() => openHeartbeat(heartbeatOptions('a', port, port + 2), () => {}), {
    name: 'NativeError',
    code: 'ERR_HOTPAIR_ADDRESS_IN_USE',
    message: new RegExp(`127\\.0\\.0\\.1 port ${port}`),
  })
  const other = await freePort()
  const server = createServer().listen(other, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close())
  t.throws(() => openHeartbeat(heartbeatOptions('a', other, port), () => {}), {
    code: 'ERR_HOTPAIR_ADDRESS_IN_USE',
  })
})

t.test('options that C++ could not take are refused', async (t) => {
  const port = await freePort()
  const good = heartbeatOptions('a', port, port + 2)
  const [link] = good.links
  const refused = (change: object, expected: { code: string }) =>
    t.throws(() => openHeartbeat({ ...good, ...change }, () => {}), expected)
  const native = { code: 'ERR_HOTPAIR_NATIVE' }
  refused({ incarnation: 0n }, native)
  refused({ incarnation: 1n << 64n }, native)
  refused({ pair: -1n }, native)
  refused({ keys: new Uint8Array(31) }, native)
  refused({ intervalMicros: 999 }, native)
  refused({ windowMicros: good.intervalMicros * 3 - 1 }, native)
  refused({ windowMicros: Number.NaN }, native)
  refused({ links: [] }, native)
  refused({ links: [link, link, link, link, link] }, native)
  refused({ links: [{ ...link, selfPort: 65_536 }] }, native)
  refused({ links: [{ ...link, peerHost: 'localhost' }] }, { code: 'ERR_HOTPAIR_ADDRESS' })
  // An address of the documentation, which this host does not have.
  refused({ links: [{ ...link, selfHost: '192.0.2.1' }] }, { code: 'ERR_HOTPAIR_ADDRESS' })
  const { heartbeat } = open(t, 'a', port, port + 2)
  t.throws(() => heartbeat.announce(new Uint8Array(127)), native)
  t.throws(() => heartbeat.setPeerHost(1, '127.0.0.1'), native)
  t.throws(() => heartbeat.setPeerHost(0, 'localhost'), { code: 'ERR_HOTPAIR_ADDRESS' })
})

t.test('a peer that moved to another host is found there', async (t) => {
  const [portA, portB] = [await freePort(), await freePort()]
  const wrong = heartbeatOptions('b', portB, portA).links.map((link) => ({
    ...link,
    peerHost: '127.0.0.99',
  }))
  const a = open(t, 'a', portA, portB)
  const b = open(t, 'b', portB, portA, { links: wrong })
  b.heartbeat.announce(new Uint8Array(128).fill(2))
  b.heartbeat.setPeerHost(0, '127.0.0.1')
  a.heartbeat.announce(new Uint8Array(128).fill(1))
  await eventually('the link is up', () => b.heartbeat.view().linksUp === 1)
})

t.test('two links carry one pair', async (t) => {
  const ports = [await freePort(), await freePort(), await freePort(), await freePort()]
  const links = (own: number[], other: number[]) =>
    own.map((selfPort, index) => ({
      selfHost: '127.0.0.1',
      selfPort,
      peerHost: '127.0.0.1',
      peerPort: other[index] ?? 0,
      peerDataPort: (other[index] ?? 0) + 1,
    }))
  const [ofA, ofB] = [ports.slice(0, 2), ports.slice(2)]
  const a = open(t, 'a', 0, 0, { links: links(ofA, ofB) })
  const b = open(t, 'b', 0, 0, { links: links(ofB, ofA) })
  a.heartbeat.announce(new Uint8Array(128).fill(1))
  b.heartbeat.announce(new Uint8Array(128).fill(2))
  await eventually('both links are up', () => b.heartbeat.view().linksUp === 2)
  t.equal(b.heartbeat.view().refused, 0)
  a.heartbeat.close()
  await eventually('a is gone', () => b.heartbeat.view().verdict === 'process-gone')
})

t.test('a killed process is gone long before the window ends', async (t) => {
  // The window outlasts the wait below, so it cannot be what gives the verdict.
  const [heartbeat, peer] = await spawnPeer(t, { windowMicros: 60_000_000 })
  const killed = nowMs()
  peer.kill('SIGKILL')
  await eventually('a verdict', () => heartbeat.view().verdict !== 'none')
  const view = heartbeat.view()
  t.equal(view.verdict, 'process-gone')
  const took = view.verdictAtMs - killed
  t.comment(`process-gone ${took.toFixed(2)} ms after the signal`)
})

t.test('a stopped process is unreachable after the window, and back when it goes on', async (t) => {
  const [heartbeat, peer] = await spawnPeer(t)
  const incarnation = heartbeat.view().peerIncarnation
  peer.kill('SIGSTOP')
  await eventually('a verdict', () => heartbeat.view().verdict !== 'none')
  const view = heartbeat.view()
  t.equal(view.verdict, 'unreachable')
  const silence = view.verdictAtMs - view.heardAtMs
  t.ok(silence >= windowMs, `after ${silence.toFixed(2)} ms of silence`)
  t.comment(`unreachable after ${silence.toFixed(2)} ms of silence, the window is ${windowMs} ms`)
  peer.kill('SIGCONT')
  await eventually('it is back', () => heartbeat.view().verdict === 'none')
  t.equal(heartbeat.view().peerIncarnation, incarnation)
  peer.kill('SIGKILL')
  await eventually('it is gone', () => heartbeat.view().verdict === 'process-gone')
})

t.test('an exception in the callback is uncaught, and other pairs are notified', async (t) => {
  const thrower = spawn(process.execPath, [
    fileURLToPath(new URL('./throwing-child.js', import.meta.url)),
  ])
  let text = ''
  thrower.stdout.on('data', (chunk: Buffer) => {
    text += chunk
  })
  const [code] = await once(thrower, 'close')
  t.equal(text, 'caught thrown by the callback\nnotified\n')
  t.equal(code, 0)
})

t.test('a read that collides with a write is followed by another notification', async (t) => {
  const alone = open(t, 'a', await freePort(), await freePort())
  const readDuringWrite = () => {
    // An odd sequence number, as when the writer is preempted in the middle of a write.
    const { restore } = t.capture(Atomics, 'load', () => 1)
    alone.heartbeat.view()
    restore()
  }
  for (let round = 0; round < 3; round++) {
    const before = alone.notifications
    readDuringWrite()
    await eventually('another notification', () => alone.notifications > before)
  }
  const timers = () => process.getActiveResourcesInfo().filter((name) => name === 'Timeout').length
  const before = timers()
  readDuringWrite()
  alone.heartbeat.close()
  t.equal(timers(), before, 'close cancels it')
})
