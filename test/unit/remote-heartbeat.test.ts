/**
 * A member whose unit dies and returns: which process sends heartbeats, and what is carried over.
 */

import t from 'tap'
import type { BeatStatistics, LinkStatistics } from '#lib/api/status.js'
import type { Heartbeat, HeartbeatView } from '#lib/native/heartbeat.js'
import { noStatistics } from '#lib/native/heartbeat-statistics.js'
import { loadBinding } from '#lib/native/load.js'
import { SentMarks } from '#lib/native/sent-marks.js'
import type { ClockPort } from '#lib/ports/clock.js'
import type { HeartbeatTiming, PeerMarks } from '#lib/ports/heartbeat.js'
import { VirtualClock } from '#lib/sim/clock.js'
import type { HeartbeatStart } from '#lib/unit/remote-heartbeat.js'
import { RemoteHeartbeat } from '#lib/unit/remote-heartbeat.js'
import { instant } from '#lib/util/branded.js'

const facts = loadBinding().facts.sentMarks

const timing: HeartbeatTiming = { heartbeatMs: 100, windowMs: 500, hangAfterMs: 500 }
const slow: HeartbeatTiming = { heartbeatMs: 5_000, windowMs: 15_000, hangAfterMs: 15_000 }

const blankView: HeartbeatView = {
  ...{ suspicion: 'unheard', verdict: 'none', verdictAtMs: 0, peerIncarnation: 0n },
  ...{ goneIncarnation: 0n, answeredSeq: 0n, ownSeq: 0n, heardAtMs: 0 },
  ...{ presence: new Uint8Array(), peerCounters: new Uint8Array() },
  ...{ stallCount: 0, stallSeq: 0n, gateLapses: 0, sameMember: 0, refused: 0 },
  ...{ badMac: 0, malformed: 0, replayed: 0, otherPair: 0, roundTripMs: 0, linksUp: 0 },
  ...{ peerLoopStallMs: 0, isPeerBusy: false, peerInFrame: 0, steppedDownEpoch: 0n },
  ...{ unauthenticatedConnections: 0, peerKey: 0, lastRejectedFrom: undefined },
}

function linkOf(sent: number): LinkStatistics {
  const times = { count: 0, p50Ms: 0, p99Ms: 0, p999Ms: 0, maxMs: 0, buckets: [] }
  const path = { sent, heard: 0, lost: 0, late: 0, jitter: times }
  return { udp: path, tcp: path, roundTrip: times }
}

/** A heartbeat that only notes what it was told. */
class Place implements Heartbeat {
  readonly marks = new SentMarks(
    new ArrayBuffer(facts.lane + facts.laneBytes * facts.mostLanes),
    facts,
  )
  readonly calls: string[] = []
  seen = blankView
  isOpen = false
  isDead = false
  renounced = 0n

  readonly unitPid: number
  readonly start: HeartbeatStart
  told: PeerMarks | undefined

  constructor(unitPid: number, start: HeartbeatStart) {
    this.unitPid = unitPid
    this.start = start
    this.seen = { ...blankView, ownSeq: start.firstSeq, peerIncarnation: start.knownPeer }
  }

  /** Its unit is alive but sends no heartbeats. */
  isStill = false

  view = () => {
    if (!this.isStill) this.seen = { ...this.seen, ownSeq: this.seen.ownSeq + 1n }
    return this.seen
  }
  isLost = () => this.isDead
  peerMarks = () => this.told
  announce = (presence: Uint8Array) => void this.calls.push(`announce ${presence[0]}`)
  setCounters = () => {}
  probe = () => {}
  setPeerHost = (link: number, host: string) => void this.calls.push(`host ${link} ${host}`)
  canRetime = true
  retime = ({ heartbeatMs }: HeartbeatTiming) => void this.calls.push(`retime ${heartbeatMs}`)
  openGate = () => {
    this.isOpen = true
  }
  closeGate = () => {
    this.isOpen = false
  }
  isGateOpen = () => this.isOpen
  arm = (epoch: bigint) => void this.calls.push(`arm ${epoch}`)
  disarm = () => {
    const { renounced } = this
    this.renounced = 0n
    return renounced
  }
  announceBlock = () => {}
  markFrame = () => {}
  /** The number of heartbeats sent. */
  sent = 0
  statistics = () => ({ ...noStatistics, links: [linkOf(this.sent)] })
  close = () => void this.calls.push('close')
}

function stage() {
  const time = new VirtualClock()
  const all: Place[] = []
  const moves: string[] = []
  const held = {
    ...{ isPortTaken: false, hasUnit: true, started: 0, stuck: [] as string[] },
    canSpawn: true,
    killed: [] as number[],
    /** What calls into the addon have taken so far, and what a join takes. */
    ...{ calledMs: 0, joinMs: 0 },
  }
  const clock: ClockPort = {
    now: () => instant(time.now() + held.calledMs),
    wall: () => time.wall(),
    setTimer: (delay, fire) => time.setTimer(delay, fire),
    defer: (run) => time.defer(run),
    nextTurn: (run) => time.nextTurn(run),
  }
  const place = (pid: number, start: HeartbeatStart) => {
    const made = new Place(pid, start)
    all.push(made)
    return made
  }
  const first = place(100, { firstSeq: 0n, knownPeer: 0n, timing })
  const heartbeat = new RemoteHeartbeat(
    {
      clock,
      timing,
      places: {
        here: (start) => {
          if (held.isPortTaken) throw new Error('the port is taken')
          return place(0, start)
        },
        atUnit: (start) => {
          held.calledMs += held.joinMs
          if (!held.hasUnit) throw new Error('nobody is there')
          return place(200, start)
        },
        startUnit: (ended) => {
          held.started += 1
          if (!held.canSpawn) ended('EMFILE')
        },
        endUnit: (pid) => {
          held.killed.push(pid)
          lose()
        },
      },
      moved: (where, reason) => moves.push(`${where}: ${reason}`),
      stuck: (error) => held.stuck.push(String(error)),
      ring: () => {},
    },
    first,
  )
  const last = () => all.at(-1) ?? first
  const lose = () => {
    last().isDead = true
    heartbeat.onNotified()
  }
  return { clock: time, heartbeat, first, all, last, moves, held, lose }
}

t.test('the server takes over the heartbeat of its dead unit', async (t) => {
  const { heartbeat, first, last, moves, lose } = stage()
  heartbeat.setPeerHost(0, '10.0.0.2')
  heartbeat.announce(Uint8Array.of(7))
  heartbeat.openGate()
  heartbeat.arm(1001n)
  heartbeat.marks.beginEpoch(1001, [{ begun: 3, sent: 3 }])
  first.seen = { ...first.seen, ownSeq: 500n, gateLapses: 2, stallCount: 1 }
  lose()
  const now = last()
  t.not(now, first)
  t.ok(now.start.firstSeq > 500n, 'packets are numbered above all that were sent')
  t.same(now.calls, ['host 0 10.0.0.2', 'announce 7', 'arm 1001'])
  t.ok(now.isOpen, 'the gate is as open as it was')
  t.same(now.marks.copy(), first.marks.copy())
  t.ok(first.calls.includes('close'))
  t.equal(heartbeat.unitPid, 0)
  t.equal(heartbeat.view().gateLapses, 2, 'no lapse is forgotten, and none is seen twice')
  t.equal(heartbeat.view().stallCount, 1)
  t.match(moves, ['embedded: the unit has exited'])
})

t.test('an expired gate stays closed, and the core learns of it', async (t) => {
  const { heartbeat, first, last, lose } = stage()
  heartbeat.openGate()
  first.isOpen = false
  lose()
  t.notOk(last().isOpen)
  t.equal(heartbeat.view().gateLapses, 1)
})

t.test('a gate that the core closed does not count as expired', async (t) => {
  const { heartbeat, last, lose } = stage()
  heartbeat.openGate()
  heartbeat.closeGate()
  lose()
  t.notOk(last().isOpen)
  t.equal(heartbeat.view().gateLapses, 0)
})

t.test('a step-down by the unit is reported once, and the epoch is not rearmed', async (t) => {
  const { heartbeat, first, last, lose } = stage()
  heartbeat.arm(1001n)
  first.renounced = 1001n
  first.seen = { ...first.seen, steppedDownEpoch: 1001n }
  lose()
  t.same(
    last().calls.filter((call) => call.startsWith('arm')),
    [],
  )
  t.equal(heartbeat.view().steppedDownEpoch, 1001n, 'it does not seem to be taken back')
  t.equal(heartbeat.disarm(), 1001n)
  t.equal(heartbeat.disarm(), 0n)
})

t.test('binding is retried while a port is in use', async (t) => {
  const { clock, first, last, held, lose } = stage()
  held.isPortTaken = true
  lose()
  t.equal(last(), first)
  await clock.run(clock.now() + 20)
  held.isPortTaken = false
  await clock.run(clock.now() + 20)
  t.not(last(), first)
  t.same(held.stuck, [])
})

t.test('a live unit that sends no heartbeats is killed, and the server takes over', async (t) => {
  const { clock, heartbeat, first, last, held } = stage()
  first.isStill = true
  await clock.run(clock.now() + 60_000)
  t.same(held.killed, [], 'it has nothing to send while the member opens')
  first.isStill = false
  heartbeat.announce(Uint8Array.of(7))
  await clock.run(clock.now() + 60_000)
  t.same(held.killed, [], 'a unit that sends is left alone')
  first.isStill = true
  await clock.run(clock.now() + 1_100)
  t.same(held.killed, [], 'the whole host may have been paused')
  await clock.run(clock.now() + 2_000)
  t.same(held.killed, [100])
  t.not(last(), first)
  t.match(held.stuck, [/the unit, process 100, sent no heartbeat for 2000 ms and was killed/])
  await clock.run(clock.now() + 60_000)
  t.same(held.killed, [100], 'the next unit sends')
  t.equal(heartbeat.unitPid, 200)
  heartbeat.close()
  last().isStill = true
  await clock.run(clock.now() + 60_000)
  t.same(held.killed, [100], 'the watchdog stops on close')
})

t.test('a port that stays in use is reported once, and a step-down is kept', async (t) => {
  const { clock, heartbeat, first, last, held, lose } = stage()
  heartbeat.arm(1001n)
  first.renounced = 1001n
  held.isPortTaken = true
  lose()
  await clock.run(clock.now() + 5_000)
  t.equal(held.stuck.length, 1)
  heartbeat.announce(Uint8Array.of(8))
  held.isPortTaken = false
  await clock.run(clock.now() + 300)
  t.not(last(), first)
  t.equal(heartbeat.disarm(), 1001n)
})

t.test('without a unit or the ports, heartbeats pause until the ports are free', async (t) => {
  const { clock, heartbeat, last, held, lose } = stage()
  heartbeat.openGate()
  lose()
  const here = last()
  held.hasUnit = false
  held.isPortTaken = true
  await clock.run(clock.now() + 1_600)
  t.ok(here.calls.includes('close'))
  t.notOk(heartbeat.isGateOpen())
  heartbeat.announce(Uint8Array.of(9))
  heartbeat.arm(1003n)
  heartbeat.openGate()
  held.isPortTaken = false
  await clock.run(clock.now() + 300)
  t.not(last(), here)
  t.same(last().calls.slice(0, 2), ['announce 9', 'arm 1003'])
  t.equal(heartbeat.view().gateLapses, 1, 'the core learns that the gate expired meanwhile')
})

t.test('a new unit takes the heartbeat back; without one the server keeps it', async (t) => {
  const { clock, heartbeat, last, held, moves, lose } = stage()
  heartbeat.announce(Uint8Array.of(7))
  heartbeat.openGate()
  heartbeat.marks.beginEpoch(1001, [{ begun: 3, sent: 3 }])
  held.hasUnit = false
  lose()
  await clock.run(clock.now() + 1_600)
  t.equal(held.started, 1)
  t.equal(heartbeat.unitPid, 0)
  t.ok(last().isOpen, 'the gate stays open through a unit that did not come')
  t.equal(last().marks.copy()[0], 1001)
  t.match(moves[1], /^embedded: no unit could be joined: nobody is there/)
  held.hasUnit = true
  await clock.run(clock.now() + 3_000)
  t.equal(held.started, 2)
  t.equal(heartbeat.unitPid, 200)
  t.ok(last().isOpen)
  t.same(last().calls, ['announce 7', 'arm 0'])
})

for (const [outcome, hasUnit] of [
  ['that came at last', true],
  ['that did not come', false],
] as const) {
  t.test(`a gate that expires while joining a unit ${outcome} stays closed`, async (t) => {
    const { clock, heartbeat, last, held, lose } = stage()
    heartbeat.openGate()
    lose()
    t.ok(last().isOpen)
    held.hasUnit = hasUnit
    held.joinMs = 150
    await clock.run(clock.now() + 1_600)
    t.equal(last().unitPid, hasUnit ? 200 : 0)
    t.notOk(last().isOpen, 'the peer may be primary by now')
    t.equal(heartbeat.view().gateLapses, 1, 'and the core must check')
  })
}

const peerOf = {
  ...{ peerIncarnation: 9n, heardAtMs: 40, answeredSeq: 7n, suspicion: 'alive' as const },
  presence: Uint8Array.of(3),
}

t.test('a new place knows the peer before hearing it', async (t) => {
  const { heartbeat, first, last, lose } = stage()
  first.seen = { ...first.seen, ...peerOf, verdict: 'hung' }
  lose()
  t.equal(last().start.knownPeer, 9n, 'its silence counts')
  t.match(heartbeat.view(), { ...peerOf, verdict: 'hung' })
  last().seen = { ...last().seen, verdict: 'process-gone' }
  t.match(heartbeat.view(), { ...peerOf, verdict: 'process-gone' }, 'its death is detected')
  last().seen = { ...last().seen, ...peerOf, heardAtMs: 60, presence: Uint8Array.of(4) }
  t.match(heartbeat.view(), { heardAtMs: 60, presence: Uint8Array.of(4), verdict: 'process-gone' })
})

t.test('a verdict of the previous place is kept', async (t) => {
  const { heartbeat, first, last, lose } = stage()
  first.seen = { ...first.seen, ...peerOf, verdict: 'process-gone' }
  first.told = { incarnation: 9n, epoch: 1001, channels: [{ begun: 4, sent: 3 }] }
  lose()
  t.equal(last().start.knownPeer, 0n, 'a lost peer is not monitored')
  t.match(heartbeat.view(), { ...peerOf, verdict: 'process-gone' })
  t.equal(heartbeat.peerMarks()?.epoch, 1001)
})

t.test('a closed member does not move', async (t) => {
  const { heartbeat, all, first, lose } = stage()
  heartbeat.close()
  lose()
  t.same(all, [first])
})

t.test('statistics never decrease when the heartbeat moves', async (t) => {
  const { clock, heartbeat, first, last, held, lose } = stage()
  const sent = (since?: BeatStatistics) => heartbeat.statistics(since).links[0]?.udp.sent
  first.sent = 100
  t.equal(sent(), 100)
  const since = heartbeat.statistics()
  lose()
  t.equal(sent(), 100, 'what the unit has sent counts')
  last().sent = 30
  t.equal(sent(), 130)
  t.equal(sent(since), 30, 'a span reaches over the move')
  held.hasUnit = false
  held.isPortTaken = true
  await clock.run(clock.now() + 1_600)
  t.equal(sent(), 130, 'also while nobody sends any')
  held.hasUnit = true
  held.isPortTaken = false
  await clock.run(clock.now() + 10_000)
  t.equal(heartbeat.unitPid, 200)
  last().sent = 5
  t.equal(sent(), 135)
  t.equal(sent(since), 35)
  heartbeat.close()
  t.equal(sent(), 135)
})

t.test('the server keeps its ports while no unit can be spawned', async (t) => {
  const { clock, heartbeat, last, held, lose } = stage()
  held.canSpawn = false
  lose()
  const embedded = last()
  await clock.run(10_000)
  t.notOk(embedded.calls.includes('close'))
  held.canSpawn = true
  await clock.run(60_000)
  t.equal(heartbeat.unitPid, 200)
  heartbeat.close()
})

t.test('a new timing reaches the unit once, and every later place', async (t) => {
  const { clock, heartbeat, first, all, lose } = stage()
  heartbeat.retime({ ...timing })
  heartbeat.retime(slow)
  heartbeat.retime({ ...slow })
  t.same(first.calls, ['retime 5000'])
  lose()
  await clock.run(clock.now() + 1_600)
  t.same(
    all.map(({ unitPid, start }) => [unitPid, start.timing]),
    [
      [100, timing],
      [0, slow],
      [200, slow],
    ],
  )
})

t.test('the watchdog and the gate check of a move use the current interval', async (t) => {
  const { clock, heartbeat, first, held } = stage()
  heartbeat.announce(Uint8Array.of(7))
  heartbeat.openGate()
  heartbeat.retime(slow)
  first.isStill = true
  held.joinMs = 200
  await clock.run(clock.now() + 44_000)
  t.same(held.killed, [])
  await clock.run(clock.now() + 3_000)
  t.same(held.killed, [100])
  t.equal(heartbeat.unitPid, 200)
  t.ok(heartbeat.isGateOpen())
})

t.test('a unit that cannot retime is attached again with the new timing', async (t) => {
  const { heartbeat, first, last, moves } = stage()
  first.canRetime = false
  heartbeat.announce(Uint8Array.of(7))
  heartbeat.openGate()
  heartbeat.arm(1001n)
  heartbeat.retime({ ...timing })
  t.equal(last(), first)
  heartbeat.retime(slow)
  t.equal(first.calls.at(-1), 'close')
  t.same(last().start.timing, slow)
  t.same(last().calls, ['announce 7', 'arm 1001'])
  t.ok(heartbeat.isGateOpen())
  t.match(moves, ['process: '])
})

t.test('a timing that is set between two places applies to the next one', async (t) => {
  const { clock, heartbeat, first, last, held } = stage()
  first.canRetime = false
  held.hasUnit = false
  held.isPortTaken = true
  heartbeat.retime(slow)
  heartbeat.retime({ ...slow, heartbeatMs: 20 })
  held.isPortTaken = false
  await clock.run(clock.now() + 20)
  t.equal(last().unitPid, 0)
  t.equal(last().start.timing.heartbeatMs, 20)
})
