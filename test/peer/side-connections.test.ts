// suite: integration
/**
 * A side connection opens when both members request it, whichever of them sends, and never
 * otherwise.
 */

import { readSync, writeSync } from 'node:fs'
import t, { type Test } from 'tap'
import type { SideRequest } from '#lib/ports/peer.js'
import type { SideStream } from '#lib/ports/region.js'
import { incarnationOf, millis } from '#lib/util/branded.js'
import { encodeAccept, encodeHello, encodeSide, type Hello } from '#lib/wire/hello.js'
import { eventually } from '../support/timing.js'
import { Authority } from './authority.js'
import { certified } from './certified.js'
import { HandClock } from './hand-clock.js'
import { connectRaw, openPair, type Party, packetOf, secret } from './party.js'

/** The outcome of one request. */
interface End {
  side: SideStream | undefined
  failure: string | undefined
  readonly data: Buffer[]
  ended: string | undefined
  cancel: () => void
}

function requestSide(t: Test, party: Party, ask: number, end: SideRequest['end']): End {
  const at: End = {
    side: undefined,
    failure: undefined,
    data: [],
    ended: undefined,
    cancel: () => {},
  }
  let isWithin = true
  at.cancel = party.link.openSide({
    requestNo: ask,
    end,
    opened: (side) => {
      t.notOk(isWithin, 'never within the call')
      at.side = side
      t.teardown(() => side.close())
      if (side.descriptor === undefined) {
        side.open({
          data: (bytes) => at.data.push(Buffer.from(bytes)),
          drained: () => {},
          ended: (reason) => {
            at.ended = reason
          },
        })
      }
    },
    failed: (reason) => {
      t.notOk(isWithin, 'never within the call')
      at.failure = reason
    },
  })
  isWithin = false
  return at
}

async function linked(t: Test, both = {}) {
  const { a, b } = await openPair(t, { both })
  await Promise.all([a.untilUp(), b.untilUp()])
  return { a, b }
}

/** A linked pair whose timeouts pass only when the test says so. */
async function linkedInVirtualTime(t: Test) {
  const clock = new HandClock()
  // Closing a link takes time, so time passes by itself once the test is over.
  const passTime = () => setInterval(() => clock.move(millis(10)), 1).unref()
  const unclaimedMs = millis(2_000)
  const expireUnclaimed = async () => {
    await eventually(() => clock.delays.includes(unclaimedMs))
    clock.move(unclaimedMs)
  }
  const pair = await linked(t, { clock })
  t.teardown(() => void passTime())
  return { ...pair, expireUnclaimed }
}

/** Reads exactly `count` bytes of a descriptor that does not block. */
async function readAll(descriptor: number, count: number): Promise<Buffer> {
  const into = Buffer.alloc(count)
  let read = 0
  await eventually(() => {
    try {
      read += readSync(descriptor, into, read, count - read, null)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
    }
    return read === count
  })
  return into
}

for (const [sender, receiver] of [
  ['a', 'b'],
  ['b', 'a'],
] as const) {
  t.test(`${sender} sends: each end gets the descriptor, and reads no byte itself`, async (t) => {
    const party = await linked(t)
    const from = requestSide(t, party[sender], 7, 'sender')
    const to = requestSide(t, party[receiver], 7, 'receiver')
    await eventually(() => from.side !== undefined && to.side !== undefined)
    const [near = -1, far = -1] = [from.side?.descriptor, to.side?.descriptor]
    t.ok(near >= 0 && far >= 0)
    writeSync(far, 'want')
    // Whoever reads here besides would have it by then.
    await new Promise((turn) => setImmediate(() => setImmediate(turn)))
    t.equal(String(await readAll(near, 4)), 'want')
    writeSync(near, 'pages')
    t.equal(String(await readAll(far, 5)), 'pages')
    for (const member of [party.a, party.b]) {
      t.match(member.peer.counters(), { sides: 1, links: 1, unauthenticated: 0 })
    }
  })

  t.test(`${sender} sends with a secret: the bytes pass through, with back-pressure`, async (t) => {
    const party = await linked(t, { secrets: [secret] })
    const from = requestSide(t, party[sender], 7, 'sender')
    const to = requestSide(t, party[receiver], 7, 'receiver')
    await eventually(() => from.side !== undefined && to.side !== undefined)
    t.equal(from.side?.descriptor, undefined)
    to.side?.write(Buffer.from('want'))
    await eventually(() => from.data.length > 0)
    t.equal(String(Buffer.concat(from.data)), 'want')
    to.side?.pause()
    let written = 0
    while (from.side?.write(Buffer.alloc(1_000_000, 1))) written += 1
    t.ok(written < 20, `it was full after ${written} MB`)
    to.side?.resume()
    const received = () => to.data.reduce((sum, { length }) => sum + length, 0)
    await eventually(() => received() === (written + 1) * 1_000_000)
    from.side?.close()
    await eventually(() => to.ended !== undefined)
  })
}

t.test('with certificates each side connection is proved by them anew', async (t) => {
  const authority = new Authority(t)
  const options = { a: authority.issue(), b: authority.issue() }
  const pair = { a: certified('a', options.a), b: certified('b', options.b) }
  const { a, b } = await openPair(t, pair)
  await Promise.all([a.untilUp(), b.untilUp()])
  const near = requestSide(t, a, 1, 'sender')
  const far = requestSide(t, b, 1, 'receiver')
  await eventually(() => near.side !== undefined && far.side !== undefined)
  near.side?.write(Buffer.from('pages'))
  await eventually(() => far.data.length > 0)
  t.equal(String(Buffer.concat(far.data)), 'pages')
  t.match(a.peer.counters(), { sides: 1, links: 1, unauthenticated: 0 })
})

t.test('an early connection waits for the local request', async (t) => {
  const { a, b } = await linked(t)
  const early = requestSide(t, b, 3, 'sender')
  await eventually(() => early.side !== undefined)
  const late = requestSide(t, a, 3, 'receiver')
  await eventually(() => late.side !== undefined)
  t.equal(a.peer.counters().unauthenticated, 0)
})

t.test('a connection for another request number is not used', async (t) => {
  const { a, b, expireUnclaimed } = await linkedInVirtualTime(t)
  const of3 = requestSide(t, a, 3, 'receiver')
  const of4 = requestSide(t, b, 4, 'receiver')
  await expireUnclaimed()
  await eventually(() => of4.failure !== undefined)
  t.equal(of3.side, undefined)
  t.ok(a.peer.counters().unauthenticated >= 1)
  of3.cancel()
})

t.test('a cancelled request gets no connection, and a later one does', async (t) => {
  const { a, b } = await linked(t)
  requestSide(t, a, 1, 'sender').cancel()
  const gone = requestSide(t, b, 1, 'receiver')
  gone.cancel()
  const near = requestSide(t, a, 2, 'sender')
  const far = requestSide(t, b, 2, 'receiver')
  await eventually(() => near.side !== undefined && far.side !== undefined)
  t.equal(gone.side, undefined)
  t.equal(gone.failure, undefined)
})

t.test('an open side connection outlives a later request that is cancelled', async (t) => {
  const { a, b } = await linked(t, { secrets: [secret] })
  const near = requestSide(t, a, 1, 'sender')
  const far = requestSide(t, b, 1, 'receiver')
  await eventually(() => near.side !== undefined && far.side !== undefined)
  requestSide(t, a, 2, 'sender').cancel()
  near.side?.write(Buffer.from('still here'))
  await eventually(() => far.data.length > 0 || far.ended !== undefined)
  t.equal(String(Buffer.concat(far.data)), 'still here')
})

t.test('a link that goes down cancels the request without a callback', async (t) => {
  const { a, b } = await linked(t)
  const waiting = requestSide(t, a, 1, 'receiver')
  b.link.close('enough')
  await a.untilDown()
  await new Promise((turn) => setImmediate(turn))
  t.strictSame([waiting.side, waiting.failure], [undefined, undefined])
})

t.test('closing a member closes its side connections', async (t) => {
  const { a, b } = await linked(t, { secrets: [secret] })
  const near = requestSide(t, a, 1, 'sender')
  const far = requestSide(t, b, 1, 'receiver')
  await eventually(() => near.side !== undefined && far.side !== undefined)
  await a.peer.close()
  await eventually(() => far.ended !== undefined)
})

/** Sends the hello of a member `b` with this incarnation, then `last`. */
async function impostor(t: Test, a: Party, incarnation: bigint, last: Uint8Array) {
  const hello: Hello = {
    protocol: 1,
    oldestProtocol: 1,
    pair: 'line-4',
    member: 'b',
    incarnation: incarnationOf(incarnation),
    settings: {},
  }
  const socket = await connectRaw(t, a.port)
  socket.write(encodeHello(hello))
  await new Promise((heard) => socket.once('data', heard))
  socket.write(last)
  return socket
}

t.test('another incarnation gets no pages, and is closed', async (t) => {
  const { a, expireUnclaimed } = await linkedInVirtualTime(t)
  const request = requestSide(t, a, 5, 'sender')
  const socket = await impostor(t, a, 99n, encodeSide(5))
  await expireUnclaimed()
  await new Promise((closed) => socket.once('close', closed))
  t.equal(request.side, undefined)
  t.ok(a.peer.counters().unauthenticated >= 1)
  t.equal(a.peer.counters().links, 1, 'the link stays')
  request.cancel()
})

t.test('only one unrequested connection is kept, and only briefly', async (t) => {
  const { a, expireUnclaimed } = await linkedInVirtualTime(t)
  const first = await impostor(t, a, 2n, encodeSide(5))
  const second = await impostor(t, a, 2n, encodeSide(6))
  await new Promise((closed) => first.once('close', closed))
  t.notOk(second.destroyed, 'the newest one waits')
  await expireUnclaimed()
  await new Promise((closed) => second.once('close', closed))
  t.match(a.peer.counters(), { unauthenticated: 2, links: 1, sides: 0 })
})

t.test('garbage in place of a purpose is broken off', async (t) => {
  const { a } = await linked(t)
  for (const last of [packetOf(Buffer.alloc(3), 4), packetOf(Buffer.alloc(0), 9)]) {
    const socket = await impostor(t, a, 2n, last)
    await new Promise((closed) => socket.once('close', closed))
  }
  t.equal(a.peer.counters().unauthenticated, 2)
  const again = await impostor(t, a, 3n, encodeAccept())
  t.equal((await a.untilUp(2)).hello.incarnation, 3n)
  again.destroy()
})
