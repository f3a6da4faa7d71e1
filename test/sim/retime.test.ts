/** `retime` on two simulated heartbeats without a core, embedded and in a unit process. */

import t from 'tap'
import type { HeartbeatTiming } from '#lib/ports/heartbeat.js'
import { SimTime, VirtualClock } from '#lib/sim/clock.js'
import { SimHost, type SimUnitOptions } from '#lib/sim/host.js'
import { placeHeartbeat } from '#lib/sim/placement.js'
import { incarnationOf, millis } from '#lib/util/branded.js'

const slow: HeartbeatTiming = { heartbeatMs: 1_000, windowMs: 5_000, hangAfterMs: 5_000 }
const fast: HeartbeatTiming = { heartbeatMs: 20, windowMs: 100, hangAfterMs: 200 }
const inProcess: SimUnitOptions = {
  ...{ deathMs: 1, ipcMs: 1, joinMs: 1, startMs: 50 },
  ...{ portsMs: 1, lingerMs: 10_000, killsHung: false },
}

/** Two members whose hosts are `slow`. `first` is set before they announce themselves. */
async function stage(unit: SimUnitOptions | undefined, first = slow) {
  const clock = new VirtualClock()
  const network = { isCut: false }
  const verdicts: string[] = []
  const member = (id: bigint, peer: () => SimHost) => {
    const host = new SimHost({
      heartbeat: {
        time: new SimTime(clock, { rate: 1, wallOffsetMs: 0 }),
        intervalMs: slow.heartbeatMs,
        windowMs: slow.windowMs,
        hangAfterMs: slow.hangAfterMs,
        send: (...packets) => {
          if (network.isCut) return
          for (const packet of packets) clock.setTimer(millis(1), () => peer().arrive(packet))
        },
      },
      unit,
      ended: () => {},
      killHung: () => {},
    })
    const placement = placeHeartbeat({
      host,
      incarnation: incarnationOf(id),
      clock,
      act: (run) => run(),
      nextTurn: (run) => clock.nextTurn(run),
      onChange: () => {
        const { verdict, verdictAtMs } = placement.heartbeat.view()
        if (verdictAtMs > 0) verdicts.push(verdict)
      },
      blockFor: () => {},
      moved: () => {},
      stuck: (error) => t.error(error),
      wraps: undefined,
    })
    const { heartbeat } = placement
    heartbeat.retime(first)
    heartbeat.announce(Uint8Array.of(0))
    heartbeat.openGate()
    return { host, placement, heartbeat }
  }
  const a = member(1n, (): SimHost => b.host)
  const b = member(2n, (): SimHost => a.host)
  const pass = (ms: number) => clock.run(clock.now() + ms)
  const retime = (timing: HeartbeatTiming) => {
    for (const { heartbeat } of [a, b]) heartbeat.retime(timing)
  }
  const sentIn = async (ms: number) => {
    const before = a.heartbeat.view().ownSeq
    await pass(ms)
    return Number(a.heartbeat.view().ownSeq - before)
  }
  await pass(1_900)
  return { a, b, network, verdicts, pass, retime, sentIn }
}

for (const [place, unit] of Object.entries({ embedded: undefined, process: inProcess })) {
  t.test(`${place}: members change one after the other, without a verdict or lapse`, async (t) => {
    const { a, b, verdicts, pass, sentIn } = await stage(unit)
    for (const timing of [fast, slow, fast]) {
      a.heartbeat.retime(timing)
      await pass(2_900)
      b.heartbeat.retime(timing)
      await pass(10)
      t.equal(await sentIn(10_000), 10_000 / timing.heartbeatMs)
    }
    t.same(verdicts, [])
    for (const { heartbeat } of [a, b]) {
      t.has(heartbeat.view(), { stallCount: 0, gateLapses: 0 })
      t.ok(heartbeat.isGateOpen())
    }
  })

  t.test(`${place}: only different values send a heartbeat`, async (t) => {
    const { a, sentIn } = await stage(unit, fast)
    t.equal(await sentIn(1_000), 50, 'set before the first announcement')
    const { ownSeq } = a.heartbeat.view()
    a.heartbeat.retime({ ...fast })
    t.equal(a.heartbeat.view().ownSeq, ownSeq)
    a.heartbeat.retime(slow)
    t.equal(a.heartbeat.view().ownSeq, ownSeq + 1n)
  })

  t.test(`${place}: a silent peer is unreachable one new window after the change`, async (t) => {
    const { a, network, verdicts, pass, retime } = await stage(unit)
    network.isCut = true
    retime(fast)
    await pass(99)
    t.same(verdicts, [])
    await pass(5)
    t.equal(a.heartbeat.view().verdict, 'unreachable')
  })

  t.test(`${place}: a busy peer hangs one new limit after the change`, async (t) => {
    const { a, b, verdicts, pass, retime } = await stage(unit)
    b.placement.loopStalled()
    await pass(1_000)
    retime(fast)
    await pass(199)
    t.same(verdicts, [])
    await pass(5)
    t.equal(a.heartbeat.view().verdict, 'hung')
  })

  t.test(`${place}: a suspended thread changes its timing when it resumes`, async (t) => {
    const { a, pass, retime, sentIn } = await stage(unit)
    const thread = a.host.unit ?? a.placement
    thread.stop()
    retime(fast)
    t.equal(await sentIn(500), 0)
    thread.wake()
    await pass(10)
    t.equal(await sentIn(1_000), 50)
    t.has(a.heartbeat.view(), { stallCount: 0, gateLapses: 0 })
  })
}

t.test('the timing survives the death of the unit and the move to a new one', async (t) => {
  const { a, verdicts, pass, retime, sentIn } = await stage(inProcess)
  retime(fast)
  a.host.unit?.kill()
  await pass(100)
  t.equal(await sentIn(1_000), 50)
  await pass(1_000)
  t.ok(a.host.unit?.serves(incarnationOf(1n)))
  t.equal(await sentIn(1_000), 50)
  t.same(verdicts, [])
})
