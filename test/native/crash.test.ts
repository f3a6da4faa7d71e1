// suite: quick, timed
/**
 * Faults that V8 turns into exceptions (WebAssembly traps, stack overflow) are not crashes, and
 * heartbeats continue. A real crash is reported at once with its signal, even after such faults.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { type Heartbeat, openHeartbeat } from '#lib/native/heartbeat.js'
import { openUnit, type UnitHandle } from '#lib/native/unit.js'
import { freePort } from '../free-port.js'
import type { Fault } from './crash-child.js'
import { eventually, heartbeatOptions, presenceOf } from './heartbeat-options.js'

t.setTimeout(300_000)

const program = fileURLToPath(new URL('./crash-child.js', import.meta.url))
/** SIGSEGV, SIGABRT and SIGBUS. */
const { SIGSEGV: segv, SIGABRT: abort, SIGBUS: bus } = constants.signals

/** Starts a server. This process is both its unit and its peer. */
async function setUp(t: Test, execArgv: string[] = []) {
  const folder = mkdtempSync(join(tmpdir(), 'hp-crash-'))
  const path = join(folder, 'unit.sock')
  const unit = openUnit(path, { notifySocket: '', watchdogMicros: 0 }, () => {})
  const [ownPort, peerPort] = [await freePort(), await freePort()]
  const peer = openHeartbeat(heartbeatOptions('a', peerPort, ownPort), () => {})
  peer.announce(presenceOf(1001, 'standby'))
  const child = fork(program, [String(ownPort), String(peerPort), path], { execArgv })
  t.teardown(() => {
    child.kill('SIGKILL')
    peer.close()
    unit.close()
    rmSync(folder, { recursive: true })
  })
  await once(child, 'message')
  await eventually('the server is heard', () => peer.view().suspicion === 'alive')
  return { unit, peer, child }
}

async function trigger(child: ChildProcess, fault: Fault): Promise<string> {
  child.send(fault)
  const [answer] = await once(child, 'message')
  return String(answer)
}

/** Asserts that the server still sends heartbeats and is not considered dead. */
async function assertAlive(t: Test, unit: UnitHandle, peer: Heartbeat): Promise<void> {
  const { answeredSeq } = peer.view()
  await eventually('heartbeats continue', () => peer.view().answeredSeq > answeredSeq + 2n)
  t.match(unit.report(), { phase: 1, died: 0, parted: 0, crashSignal: 0 })
  t.equal(peer.view().verdict, 'none')
}

const recoverable: readonly [Fault, string][] = [
  ['unreachable', 'RuntimeError: unreachable'],
  ['out-of-bounds', 'RuntimeError: memory access out of bounds'],
  ['out-of-bounds-in-worker', 'RuntimeError: memory access out of bounds'],
  ['overflow', 'RangeError: Maximum call stack size exceeded'],
]

t.test('a caught fault is not a crash, but a later fatal signal is', async (t) => {
  const { unit, peer, child } = await setUp(t)
  for (const [fault, thrown] of recoverable) {
    t.equal(await trigger(child, fault), thrown)
    await assertAlive(t, unit, peer)
  }
  // Use a signal for which the test runner installs no handler in the child.
  child.kill('SIGBUS')
  await eventually('its unit knows', () => unit.report().died === 1)
  t.match(unit.report(), { phase: 2, parted: 0, crashSignal: bus })
  await eventually('the peer knows', () => peer.view().verdict === 'process-gone')
})

t.test('a fatal stack overflow is a crash, even after recoverable traps', async (t) => {
  // Far above the system's limit, so V8 does not detect the overflow.
  const { unit, peer, child } = await setUp(t, ['--stack-size=200000'])
  t.equal(await trigger(child, 'out-of-bounds'), 'RuntimeError: memory access out of bounds')
  await assertAlive(t, unit, peer)
  child.send('overflow')
  const [, signal] = await once(child, 'exit')
  t.equal(signal, 'SIGSEGV')
  await eventually('its unit knows', () => unit.report().died === 1)
  t.match(unit.report(), { phase: 2, crashSignal: segv }, 'by its own handler, and not the kernel')
  await eventually('the peer knows', () => peer.view().verdict === 'process-gone')
})

t.test('an abort is reported with its signal', async (t) => {
  const { unit, child } = await setUp(t)
  child.send('abort')
  await once(child, 'exit')
  await eventually('its unit knows', () => unit.report().died === 1)
  t.equal(unit.report().crashSignal, abort)
})
