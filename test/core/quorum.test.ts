/** Any two of the members and the arbiter continue without the third (docs/PROTOCOL.md#two-of-three). */

import t from 'tap'
import type { CoreInput, TimerName } from '#lib/core/event.js'
import { presenceOf } from '#lib/core/presence.js'
import type { CoreConfig, Permit, StoredState } from '#lib/core/state.js'
import { epochOf, incarnationOf, peerOf } from '#lib/util/branded.js'
import { claimId } from '#lib/util/claim-id.js'
import {
  Core,
  empty,
  exchange,
  force,
  otherHistory,
  recovered,
  recovering,
  reporting,
  soloRecord,
  unusable,
  windowEnd,
  withStorage,
} from './disks.js'
import {
  baseEpoch,
  heard,
  history,
  peer,
  primary,
  primaryPresence,
  recordOf,
  self,
  standby,
  wall,
} from './states.js'

const ids = ['a', 'b'] as const
const both = { ...recordOf('a', baseEpoch, true), claim: 1n }
const handover = { ...both, epoch: epochOf(102), claim: claimId(0n, baseEpoch) }
const timer = (name: TimerName): CoreInput => ({ type: 'timer', name })
const read = (kept): CoreInput => ({ type: 'kept', kept })
const down: CoreInput = { type: 'arbiter-reach', isReachable: false }
const up: CoreInput = { type: 'arbiter-reach', isReachable: true }
const removed: CoreInput = { type: 'permit-removed' }
const lost = { type: 'record-lost', found: undefined, newest: both } as const
const whole = recovered({ areAccepted: true })
const silent = ({ config }: Core): CoreInput => ({
  type: 'found',
  incarnation: config.incarnation,
  verdict: 'unreachable',
})
const isSolo = ({ state }: Core) => state.role === 'primary' && state.mode === 'solo'

/** Member a is primary, and both have heard each other. */
function paired(permitKind?: Permit['kind'], onB: Partial<CoreConfig> = {}) {
  const over = { hasArbiter: true, permitKind }
  const a = new Core(withStorage('a', over), primary({ mode: 'paired', kept: both }))
  const followed = {
    primary: self,
    link: self,
    peer: peer(primaryPresence(), { incarnation: self }),
  }
  const b = new Core(withStorage('b', { ...over, ...onB }), standby({ ...followed, kept: both }))
  exchange(a, b)
  return { a, b }
}

function restart({ config, state: { permit } }: Core, stored: StoredState = whole): Core {
  const remembered = { record: both, highest: epochOf(5_000) }
  return new Core({ ...config, incarnation: incarnationOf(config.incarnation + 1n) }).apply(
    { type: 'opened', remembered, ...(permit && { permit }) },
    { type: 'recovered', stored },
  )
}

/** Lets both hear each other, before and after the removal of a revoked permit. */
function meet(first: Core, second: Core): void {
  exchange(first, second)
  for (const core of [first, second]) if (core.state.permit?.isRevoked) core.apply(removed)
  exchange(first, second)
}

for (const id of ids) {
  t.test(`${id} and the arbiter continue after a power cut`, async (t) => {
    for (const record of [both, soloRecord(id, 104), handover]) {
      const core = restart(paired('claim')[id], id === 'a' ? recovered() : whole)
      const { epoch } = core.apply(read(record), windowEnd).grant()
      t.match(core.last('begin-history'), { history, isUncompared: true })
      t.notOk(core.last('remove-permit'), 'the permit stays until the log says solo')
      t.ok(core.apply({ type: 'stored', epoch }).last('remove-permit'))
    }
  })

  t.test(`the step-down of ${id} replaces a claim only once its permit is removed`, async (t) => {
    const { [id]: closed, [peerOf(id)]: other } = paired('claim')
    other.hear(closed.apply({ type: 'close-asked' }, down))
    t.ok(other.state.claim)
    t.notOk(isSolo(other))
    t.ok(isSolo(other.hear(closed.apply(removed))))
  })

  t.test(`${id} restarts with a complete log while the arbiter is down`, async (t) => {
    const { [id]: former, [peerOf(id)]: survivor } = paired('claim')
    const next = restart(former).apply(read(both))
    exchange(next, survivor.apply(down))
    t.notOk(isSolo(survivor.apply(force)), 'the peer could still claim')
    meet(next, survivor.apply(up))
    t.notOk(isSolo(survivor), 'an arbiter that answers decides')
    t.ok(isSolo(survivor.apply(down)))
    t.ok((survivor.state.record?.epoch ?? 0) > 5_000, 'above all claims of the former process')
    t.equal(next.hear(survivor).state.role, 'loading')
  })

  t.test(`${id} restarts with a consent permit while the arbiter is down`, async (t) => {
    const { [id]: former, [peerOf(id)]: survivor } = paired('consent')
    t.equal(former.state.permit, undefined)
    meet(restart(former.apply(down), empty), survivor.apply(down))
    t.ok(isSolo(survivor))
  })

  t.test(`${id} claims only after its consent permit is removed`, async (t) => {
    const { [id]: core, [peerOf(id)]: other } = paired('consent')
    core.apply(down, silent(other), timer('permit'))
    t.equal(core.state.claim, undefined)
    t.ok(core.apply(removed).state.claim)
    t.equal(core.hear(other).apply(timer('permit')).state.permit, undefined, 'none beside a claim')
  })

  t.test(`a consent permit that ${id} cannot remove ends the epoch`, async (t) => {
    const pair = paired('consent')
    pair[id].apply(down, up, timer('permit'))
    exchange(pair.a, pair.b)
    t.ok(isSolo(pair.a))
  })
}

const doubtful = {
  incomplete: { ...whole, isComplete: false },
  restored: { ...whole, isRestored: true },
  'from an earlier epoch': { ...whole, epoch: epochOf(99) },
  'from another history': { ...whole, history: otherHistory },
  'an old solo copy': { ...whole, isSolo: true, isComplete: false },
  empty,
} as const

for (const [name, stored] of Object.entries(doubtful)) {
  t.test(`a log that is ${name} replaces neither the peer nor the arbiter`, async (t) => {
    const { a, b } = paired('claim')
    t.equal(restart(b, stored).apply(read(both), windowEnd).state.claim, undefined)
    meet(restart(b, stored), a.apply(down))
    t.notOk(isSolo(a))
    t.ok(isSolo(a.apply(force)), 'an operator can decide')
    t.equal(a.last('go-solo').mayFork, true)
  })
}

t.test('a member waits if its peer may have accepted more', async (t) => {
  const claimOf = (core: Core, record = both) => core.apply(read(record), windowEnd).state.claim
  const { a, b } = paired('claim')
  for (const epoch of [99, 101, 103])
    t.equal(claimOf(restart(b), soloRecord('a', epoch)), undefined)
  t.equal(claimOf(restart(b), { ...both, epoch: epochOf(103) }), undefined, 'a later pairing')
  t.equal(claimOf(restart(b, recovered())), undefined, 'the log does not say in sync')
  t.equal(
    claimOf(restart(paired('claim', { permitKind: undefined }).a)),
    undefined,
    'an older peer',
  )
  t.notOk(a.apply(down, up, timer('outage')).last('remove-permit'), 'a short outage')
  t.equal(claimOf(restart(a.apply(down, timer('outage'), removed))), undefined, 'a lasting one')
})

t.test('a permit ends with its epoch', async (t) => {
  const { a } = paired('claim')
  a.apply({ type: 'switchover-asked', deadline: a.config.window }, { type: 'drained' }).grant()
  t.match(a.state, { role: 'standby', permit: { isRevoked: true } })
})

t.test('no consent is given beside a claim, a later disk epoch or a recovery', async (t) => {
  for (const inputs of [
    [read(both), windowEnd],
    [read({ ...soloRecord('b', 104), claim: claimId(0n, epochOf(104)) })],
    [{ type: 'disk-changed' } as const],
  ]) {
    const { a, b } = paired('claim')
    meet(restart(b).apply(...inputs), a.apply(down))
    t.notOk(isSolo(a))
  }
})

t.test('two recovered members start without the arbiter, and tell it later', async (t) => {
  for (const record of [both, undefined]) {
    const pair = paired('claim')
    const [a, b] = [restart(pair.a, recovered({ isComplete: false, frames: 51 })), restart(pair.b)]
    meet(a.apply(down), b)
    t.equal(a.state.role, 'starting')
    t.ok(isSolo(a.apply(timer('outage'))))
    t.match(a.apply(up, read(record)).state.claim, { record: a.state.record })
  }
})

t.test('the loser first withdraws a claim that it made before the outage', async (t) => {
  const [a, b] = ids.map((id) =>
    restart(paired('claim')[id]).apply(read(both), windowEnd, down, timer('outage')),
  )
  meet(a, b)
  t.ok(b.last('withdraw-claim'))
  t.notOk(isSolo(a))
  meet(a, b.apply({ type: 'withdrawn', claim: b.state.claim?.record.claim ?? 0n }))
  t.ok(isSolo(a))
  t.notOk(a.last('begin-history')?.isUncompared, 'the disks were compared')
})

t.test('a peer whose recovery stalls counts as absent', async (t) => {
  const { a } = paired('claim')
  const after = (stored: StoredState, ...inputs: CoreInput[]) =>
    restart(a, stored).apply(read(both), ...inputs).state.claim
  const slow = [heard(reporting({ ...recovering, isStalled: true })), windowEnd]
  t.equal(after(whole, ...slow), undefined)
  t.ok(after(whole, ...slow, timer('recovery')))
  t.ok(after(whole, heard(reporting(unusable({ frames: 51 }))), timer('recovery')))
  t.equal(after(whole, timer('recovery')), undefined)
  t.equal(after(doubtful.incomplete, ...slow, timer('recovery')), undefined)
})

t.test('a primary claims if its step-down request stays unanswered', async (t) => {
  const { a } = paired()
  t.equal(a.apply(timer('step-down'), { type: 'ack-timeout' }).state.claim, undefined)
  t.equal(a.last('set-timer')?.name, 'step-down')
  a.apply(timer('step-down')).grant()
  t.ok(isSolo(a))
})

t.test('a paired primary restores a lost record once its standby has confirmed', async (t) => {
  const { a, b } = paired()
  t.equal(a.apply(lost, lost).hear(b.apply(lost)).state.claim, undefined)
  exchange(a, b)
  t.equal(a.apply(lost).state.claim?.expected, undefined)
  t.match(a.grant(), recordOf('a', baseEpoch, true))
  t.equal(b.hear(a).state.role, 'standby')
})

t.test('a standby whose claim may have been granted confirms nothing', async (t) => {
  const { a, b } = paired()
  exchange(a.apply(lost), b.apply(silent(a)))
  t.equal(a.state.claim, undefined)
  const replaced = paired()
  exchange(replaced.a.apply({ ...lost, newest: soloRecord('b', 104) }), replaced.b)
  t.equal(replaced.a.state.claim, undefined, 'nor does a primary that was replaced ask')
})

t.test('a solo primary replaces an outdated record in a new epoch', async (t) => {
  const { a, b } = paired()
  const found = soloRecord('b', 98)
  a.apply(lost).hear(b.apply({ type: 'close-asked' }))
  a.apply({ type: 'refused', claim: a.state.claim?.record.claim ?? 0n, found }, { ...lost, found })
  t.match(a.state, { kept: 'lost', claim: { expected: found } })
  t.match(a.grant(), recordOf('a', epochOf(105)))
})

t.test('a restarted member keeps its permit while its peer may hang', async (t) => {
  const { a, b } = paired('claim')
  const hung: CoreInput = { type: 'hung', incarnation: b.config.incarnation, frameNo: 0 }
  t.ok(restart(a).hear(b).apply(read(both), hung, timer('recovery')).state.claim)
  t.ok(restart(a).hear(b).apply(read(undefined)).last('remove-permit'), 'unless it is of no use')
  t.ok(restart(a).hear(b).apply(read(both), lost).last('remove-permit'), 'or becomes so')
})

t.test('a primary cannot be forced while its restarted peer is recovering', async (t) => {
  const { a, b } = paired()
  t.notOk(isSolo(a.hear(restart(b, recovering)).apply(down, force)))
})

t.test('a member that is closed while it starts passes its permit on', async (t) => {
  t.notOk(restart(paired('claim').a).apply({ type: 'close-asked' }).last('remove-permit'))
})

t.test(
  'a primary that has missed a failover yields to the later log without the arbiter',
  async (t) => {
    const { a, b } = paired()
    const next = restart(b, recovered({ epoch: epochOf(104), isSolo: true })).apply(
      down,
      timer('outage'),
    )
    t.ok(a.apply(down).hear(next).last('withdraw-claim'))
    a.apply(
      { type: 'withdrawn', claim: a.state.claim?.record.claim ?? 0n },
      { type: 'recovered', stored: whole },
    )
    meet(a, next)
    t.ok(isSolo(next))
  },
)

t.test('consent also replaces a record that is lost during a cold start', async (t) => {
  const [a, b] = ids.map((id) => restart(paired()[id]).apply(read(both)))
  meet(a, b)
  t.ok(
    isSolo(
      a.apply({ type: 'refused', claim: a.state.claim?.record.claim ?? 0n, found: undefined }),
    ),
  )
})

t.test(
  'a solo primary replaces the record that its former primary has restored late',
  async (t) => {
    const { a, b } = paired()
    b.hear(a.apply({ type: 'close-asked' }))
    b.apply({ type: 'refused', claim: b.state.claim?.record.claim ?? 0n, found: undefined })
    t.ok(b.last('read-arbiter'))
    t.match(b.apply(read({ ...both, claim: 2n })).state.claim, { expected: { claim: 2n } })
  },
)

t.test(
  'a solo log that has missed an epoch lets the frames of its peer become orphans',
  async (t) => {
    for (const epoch of [101, 103]) {
      const core = new Core(withStorage('a', { hasArbiter: true })).start(
        recovered({ isSolo: true }),
      )
      core.apply(read(soloRecord('a', epoch)), windowEnd).grant()
      t.equal(core.last('begin-history')?.isUncompared === true, epoch === 103)
    }
  },
)

t.test('a consent ends when the peer is lost', async (t) => {
  const { a, b } = paired()
  const next = restart(b).hear(a)
  t.ok(presenceOf(next.state, next.config).consent)
  const forgetful = new Core(next.config).start(whole).hear(a)
  t.match(
    forgetful.state,
    { consent: { highest: wall } },
    'without a folder, the clock is its bound',
  )
  t.equal(presenceOf(next.apply(silent(a)).state, next.config).consent, undefined)
})

t.test('the winner of a cold start awaits the outcome of a claim of its peer', async (t) => {
  const pair = paired('claim')
  const [a, b] = [
    restart(pair.a).apply(read(undefined)),
    restart(pair.b).apply(read(both), windowEnd),
  ]
  exchange(a, b)
  t.equal(a.state.claim, undefined)
  exchange(
    a,
    b.apply({ type: 'refused', claim: b.state.claim?.record.claim ?? 0n, found: undefined }),
  )
  t.ok(a.state.claim)
})

t.test('a standby is fenced if it loses sync after a verdict on its primary', async (t) => {
  const { a, b } = paired()
  t.equal(b.apply(silent(a), { type: 'out-of-step', reason: 'gap' }).state.role, 'fenced')
})

t.test('a grant to the peer outweighs its consent, until that record is lost', async (t) => {
  const [a, b] = ids.map((id) => restart(paired()[id]).apply(lost))
  const inSync = [{ member: 'b', incarnation: b.config.incarnation }]
  meet(a.apply(read({ ...soloRecord('b', 104), inSync })), b)
  t.equal(a.state.claim, undefined)
  t.ok(isSolo(a.hear(b.apply(lost)).apply(lost)))
})

t.test('a permit covers the next epoch if a torn write has lost its solo flag', async (t) => {
  const epoch = epochOf(103)
  const claimOf = (record) =>
    restart(paired('claim').a, recovered({ epoch })).apply(read(record), windowEnd).state.claim
  t.ok(claimOf(soloRecord('a', epoch)))
  t.equal(claimOf({ ...both, epoch }), undefined, 'but not a new pairing')
})

t.test('a consent permit outlasts a close, whose heartbeat may be lost', async (t) => {
  const { a, b } = paired('consent')
  t.notOk(b.apply(down, { type: 'close-asked' }).last('remove-permit'))
  meet(restart(b, empty), a.apply(down))
  t.ok(isSolo(a))
})
