/**
 * The 128 bytes of a presence round-trip, and any value that this version does not know is
 * rejected.
 */

import { deepStrictEqual, strictEqual } from 'node:assert/strict'
import t from 'tap'
import type { Mode, ResyncReason, Role } from '#lib/api/events.js'
import { presenceOf } from '#lib/core/presence.js'
import type { Presence, StoredState } from '#lib/core/state.js'
import { initialState } from '#lib/core/step.js'
import { epochOf, historyId, incarnationOf, millis } from '#lib/util/branded.js'
import { historyFromBytes, historyToBytes } from '#lib/wire/fields.js'
import { decodePresence, encodePresence, presenceBytes } from '#lib/wire/presence.js'
import { configOf } from '../core/states.js'
import { fc } from '../support/fast-check.js'

const roles: readonly Role[] = ['starting', 'loading', 'standby', 'primary', 'fenced', 'stopped']
const reasons: readonly ResyncReason[] = [
  'gap',
  'divergence',
  'overflow',
  'lag',
  'state',
  'protocol',
  'asked',
  'dropped',
  'refused',
]
const modes: readonly (Mode | undefined)[] = [undefined, 'solo', 'paired', 'waiting']

const plainObject = { noNullPrototype: true } as const
const epoch = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER }).map(epochOf)
const count = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER })
const u64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n })
const u48 = fc.integer({ min: 0, max: 2 ** 48 - 1 })
const history = fc
  .bigInt({ min: 1n, max: 2n ** 128n - 1n })
  .map((bits) => historyId(bits.toString(16).padStart(32, '0')))
const anyFields: fc.Arbitrary<Presence> = fc.record(
  {
    role: fc.constantFrom(...roles),
    mode: fc.constantFrom(...modes),
    isBlank: fc.boolean(),
    epoch,
    history: fc.option(history, { nil: undefined }),
    draw: u64,
    drawEcho: u64,
    inSync: fc.option(fc.bigInt({ min: 1n, max: 2n ** 64n - 1n }).map(incarnationOf), {
      nil: undefined,
    }),
    renounced: epoch,
    claimed: epoch,
    askRenounce: epoch,
    lost: fc.option(
      fc.record(
        {
          reason: fc.constantFrom(...reasons),
          inARow: fc.integer({ min: 0, max: 255 }),
          wait: fc.integer({ min: 0, max: 2 ** 32 - 1 }).map(millis),
        },
        plainObject,
      ),
      { nil: undefined },
    ),
    weight: fc.option(
      fc.record(
        { against: epoch.filter((value) => value > 0), alone: count, from: count, whole: count },
        plainObject,
      ),
      { nil: undefined },
    ),
    settings: u64,
  },
  plainObject,
)

/** Only a primary names a member as in sync. Only a starting member draws, and it has no work. */
const presence = anyFields.map((said) =>
  said.role === 'starting'
    ? { ...said, inSync: undefined, weight: undefined }
    : { ...said, drawEcho: 0n },
)

const logEnd = { epoch, frames: u48, isComplete: fc.boolean() }
const storedState: fc.Arbitrary<StoredState> = fc.oneof(
  fc.constantFrom<StoredState>({ kind: 'recovering' }, { kind: 'empty' }),
  fc.record(
    { kind: fc.constant('recovered' as const), ...logEnd, history, isSolo: fc.boolean() },
    plainObject,
  ),
  fc.record(
    {
      kind: fc.constant('unusable' as const),
      ...logEnd,
      frameEpoch: u48.map(epochOf),
      isSalvageable: fc.boolean(),
    },
    plainObject,
  ),
)

/** What the core announces for a starting member that has `stored`. */
function startingWith(stored: StoredState): Presence {
  return presenceOf({ ...initialState(7n), stored }, configOf('a'))
}

const settings = { numRuns: 1_000 }
const some: Presence = {
  role: 'primary',
  mode: 'paired',
  isBlank: false,
  epoch: epochOf(101),
  history: historyId('0123456789abcdef0123456789abcdef'),
  draw: 0n,
  drawEcho: 0n,
  inSync: incarnationOf(20n),
  renounced: epochOf(0),
  claimed: epochOf(103),
  askRenounce: epochOf(101),
  lost: undefined,
  weight: undefined,
  settings: 77n,
}

t.test('a presence round-trips', async (t) => {
  await fc.assert(
    fc.property(presence, (said) => {
      const bytes = encodePresence(said)
      strictEqual(bytes.length, presenceBytes)
      deepStrictEqual(decodePresence(bytes), said)
    }),
    settings,
  )
  t.pass('1,000 presences')
})

t.test('a presence is read at any offset of a larger buffer', (t) => {
  const larger = new Uint8Array(presenceBytes + 20)
  larger.set(encodePresence(some), 13)
  t.strictSame(decodePresence(larger.subarray(13, 13 + presenceBytes)), some)
  t.end()
})

t.test('the byte layout is stable across versions', (t) => {
  const bytes = Buffer.from(encodePresence(some))
  const hex = bytes.toString('hex')
  t.equal(hex.slice(0, 32), '01030200000000006500000000000000')
  t.equal(hex.slice(32, 64), '0123456789abcdef0123456789abcdef')
  t.equal(bytes.readBigUInt64LE(48), 20n)
  t.equal(bytes.readBigUInt64LE(64), 101n)
  t.equal(bytes.readBigUInt64LE(72), 77n)
  t.end()
})

t.test('a stored state round-trips', async (t) => {
  const property = fc.property(storedState.map(startingWith), (said) => {
    deepStrictEqual(decodePresence(encodePresence(said)), said)
  })
  await t.resolves(fc.assert(property, { ...settings, numRuns: 300 }))
})

const storedEnd = { epoch: epochOf(101), frames: 0x0605_0403_0201, isComplete: true }
const storedHistory = historyId('0123456789abcdef0123456789abcdef')
const recovered: StoredState = {
  kind: 'recovered',
  ...storedEnd,
  history: storedHistory,
  isSolo: false,
}

t.test('a stored state has fixed bytes', async (t) => {
  const zeros = '0'.repeat(32)
  const frameEpoch = epochOf(99)
  const { epoch, frames } = storedEnd
  const announced = { epoch, frames, isSolo: false, areAccepted: false }
  // Bytes 16 to 31, and 48 to 55.
  const golden: readonly (readonly [StoredState, string, string])[] = [
    [{ kind: 'recovering' }, zeros, '0000000000000100'],
    [{ kind: 'recovering', isStalled: true }, zeros, '0000000000000101'],
    [{ kind: 'recovering', end: announced }, zeros, '0102030405060104'],
    [
      { kind: 'recovering', end: { ...announced, isSolo: true, areAccepted: true } },
      zeros,
      '0102030405060116',
    ],
    [{ kind: 'empty' }, zeros, '0000000000000200'],
    [{ kind: 'empty', lostEpoch: frameEpoch }, zeros, '6300000000000201'],
    [recovered, storedHistory, '0102030405060301'],
    [{ ...recovered, isClosed: true }, storedHistory, '0102030405060305'],
    [{ ...recovered, areAccepted: true }, storedHistory, '0102030405060311'],
    [{ ...recovered, isRestored: true }, storedHistory, '0102030405060309'],
    [{ ...recovered, hasGivenWay: true }, storedHistory, '0102030405060341'],
    [{ ...recovered, isComplete: false, isSolo: true }, storedHistory, '0102030405060302'],
    [
      { kind: 'unusable', ...storedEnd, frameEpoch, isSalvageable: true },
      `63${zeros.slice(2)}`,
      '0102030405060403',
    ],
    [
      { kind: 'unusable', ...storedEnd, frameEpoch, isSalvageable: false, isDamagedCopy: true },
      `63${zeros.slice(2)}`,
      '0102030405060405',
    ],
  ]
  for (const [stored, ...expected] of golden) {
    const bytes = Buffer.from(encodePresence(startingWith(stored)))
    t.strictSame([bytes.toString('hex', 16, 32), bytes.toString('hex', 48, 56)], expected)
    t.strictSame(decodePresence(bytes)?.stored, stored)
  }
})

t.test('a stored state needs the starting role, a known kind and a history', async (t) => {
  const bytes = () => encodePresence(startingWith(recovered))
  for (const changed of [bytes().fill(3, 1, 2), bytes().fill(5, 54, 55), bytes().fill(0, 16, 32)]) {
    const decoded = decodePresence(changed)
    t.strictSame([decoded?.isBlank, decoded?.stored], [false, undefined])
  }
})

function refusedWith(change: (bytes: Uint8Array, view: DataView) => void): boolean {
  const bytes = encodePresence(some)
  change(bytes, new DataView(bytes.buffer))
  return decodePresence(bytes) === undefined
}

t.test('another length is refused', (t) => {
  for (const length of [0, 1, presenceBytes - 1, presenceBytes + 1]) {
    t.equal(decodePresence(new Uint8Array(length)), undefined, `${length} bytes`)
  }
  t.end()
})

t.test('unknown values are rejected', (t) => {
  for (let value = 0; value < 256; value += 1) {
    if (value !== 1)
      t.ok(
        refusedWith((bytes) => bytes.fill(value, 0, 1)),
        `version ${value}`,
      )
    if (value >= roles.length)
      t.ok(
        refusedWith((bytes) => bytes.fill(value, 1, 2)),
        `role ${value}`,
      )
    if (value >= modes.length)
      t.ok(
        refusedWith((bytes) => bytes.fill(value, 2, 3)),
        `mode ${value}`,
      )
    if (value > 1)
      t.ok(
        refusedWith((bytes) => bytes.fill(value, 3, 4)),
        `flags ${value}`,
      )
  }
  t.end()
})

t.test('reserved bytes are zero', (t) => {
  for (const place of [4, 5, 6, 7, 81, 82, 83, 84, 85, 86, 87]) {
    t.ok(
      refusedWith((bytes) => bytes.fill(1, place, place + 1)),
      `byte ${place}`,
    )
  }
  t.end()
})

t.test('an unknown resync reason is rejected', (t) => {
  for (let value = 1; value < 256; value += 1) {
    const isRefused = refusedWith((bytes) => bytes.fill(value, 80, 81))
    t.equal(isRefused, value > reasons.length, `reason ${value}`)
  }
  t.end()
})

t.test('split-brain counters require the epoch of the peer', (t) => {
  for (const place of [96, 104, 112]) {
    t.ok(
      refusedWith((_, view) => view.setBigUint64(place, 1n, true)),
      `at ${place}`,
    )
    const isAboveRefused = refusedWith((_, view) => {
      view.setBigUint64(88, 1n, true)
      view.setBigUint64(place, 2n ** 53n, true)
    })
    t.ok(isAboveRefused, `above 2^53 - 1 at ${place}`)
  }
  t.end()
})

t.test('an epoch above 2^53 - 1 is rejected', (t) => {
  for (const place of [8, 56, 64, 88]) {
    t.notOk(
      refusedWith((_, view) => view.setBigUint64(place, 2n ** 53n - 1n, true)),
      `at ${place}`,
    )
    t.ok(
      refusedWith((_, view) => view.setBigUint64(place, 2n ** 53n, true)),
      `at ${place}`,
    )
  }
  t.end()
})

t.test('no history is sixteen zeros', (t) => {
  t.strictSame([...historyToBytes(undefined)], Array(16).fill(0))
  t.equal(historyFromBytes(new Uint8Array(16)), undefined)
  t.end()
})

t.test('arbitrary bytes never make the reader throw', async (t) => {
  const blob = fc.uint8Array({ minLength: presenceBytes, maxLength: presenceBytes })
  await fc.assert(
    fc.property(blob, fc.integer({ min: 0, max: 7 }), (bytes, role) => {
      bytes.set([1, role, 0, 0, 0, 0, 0, 0])
      bytes.fill(0, 82, 84)
      bytes.fill(0, 88)
      decodePresence(bytes)
    }),
    settings,
  )
  t.pass('1,000 blobs')
})

t.test('the digest of the fixed settings is not read as quorum fields', async (t) => {
  const digest = 0xbbdb_b90b_3504_7f01n
  const plain = { ...some, drawEcho: digest }
  t.strictSame(decodePresence(encodePresence(plain), digest), plain)
  const permitted: Presence = { ...plain, hasClaimPermit: true }
  t.strictSame(decodePresence(encodePresence(permitted), digest), { ...permitted, drawEcho: 0n })
})

t.test('the quorum fields round-trip', async (t) => {
  const starting = startingWith({ kind: 'empty', lostEpoch: epochOf(3) })
  const consent = { epoch: epochOf(5), highest: epochOf(1_005) }
  const all: Presence[] = [
    { ...some, drawEcho: 0n, hasClaimPermit: true },
    { ...some, drawEcho: 0n, honoursPermit: true, repairNonce: 2 ** 32 - 1 },
    { ...some, drawEcho: 0n, repairNonce: 1 },
    { ...starting, hasClaimPermit: true },
    { ...starting, consent },
  ]
  for (const each of all) t.strictSame(decodePresence(encodePresence(each)), each)
  const huge = { ...starting, consent: { ...consent, highest: epochOf(2 ** 48) } }
  t.strictSame(
    decodePresence(encodePresence(huge)),
    starting,
    'a consent that does not fit is omitted',
  )
})
