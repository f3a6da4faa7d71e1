/**
 * The contract of `ArbiterPort`, as a list of tests that every implementation runs. The tests use
 * nothing but the port.
 */

import t, { type Test } from 'tap'
import type { ArbiterNotice, ArbiterPort, ArbiterRecord } from '#lib/ports/arbiter.js'
import { incarnationOf } from '#lib/util/branded.js'
import { areSameRecords, maxHolders } from '#lib/wire/record.js'
import { recordOf } from './records.js'

/** An arbiter under test. */
export interface ArbiterWorld {
  /** Opens a client. A new `pair` has no record; all clients of one `pair` share it. */
  open(t: Test, pair: string): Promise<ArbiterPort> | ArbiterPort
}

let pairs = 0
const newPair = (): string => `pair-${++pairs}`

/** Registers the contract tests in the calling file. */
export function arbiterContract(name: string, world: ArbiterWorld): void {
  const test = (title: string, run: (t: Test, open: () => Promise<ArbiterPort>) => Promise<void>) =>
    t.test(`${name}: ${title}`, async (t) => {
      const pair = newPair()
      await run(t, async () => {
        const arbiter = await world.open(t, pair)
        t.teardown(() => arbiter.close())
        return arbiter
      })
    })

  test('a new pair has no record', async (t, open) => {
    const arbiter = await open()
    t.equal(await arbiter.read(), undefined)
    const outcome = await arbiter.swap(recordOf({}), recordOf({}))
    t.same(outcome, { isSwapped: false, found: undefined })
    t.equal(await arbiter.read(), undefined, 'nothing has come of it')
  })

  test('every client reads a swapped record', async (t, open) => {
    const [one, other] = [await open(), await open()]
    const record = recordOf({ epoch: 3 })
    t.same(await one.swap(undefined, record), { isSwapped: true })
    t.same(await other.read(), record)
    t.same(await one.read(), record)
    t.match(await other.swap(undefined, recordOf({})), { isSwapped: false, found: record })
  })

  test('a swap compares the whole record, not only the epoch', async (t, open) => {
    const arbiter = await open()
    const stored = recordOf({ epoch: 5 })
    await arbiter.swap(undefined, stored)
    const b = { member: 'b', incarnation: incarnationOf(77n) } as const
    const near: readonly Partial<ArbiterRecord>[] = [
      { claim: stored.claim + 1n },
      { primary: 'b' },
      { inSync: stored.inSync.slice(0, 1) },
      { inSync: [...stored.inSync, b] },
      { history: recordOf({}).history.replace('0', '1') as ArbiterRecord['history'] },
    ]
    for (const change of near) {
      const outcome = await arbiter.swap({ ...stored, ...change }, recordOf({ epoch: 7 }))
      t.ok(!outcome.isSwapped && areSameRecords(outcome.found, stored), Object.keys(change).join())
    }
    const reordered = { ...stored, inSync: [...stored.inSync].reverse() }
    t.same(await arbiter.swap(reordered, recordOf({ epoch: 7 })), { isSwapped: true })
  })

  test('exactly one of several concurrent swaps succeeds', async (t, open) => {
    const clients = [await open(), await open(), await open()]
    let stored: ArbiterRecord | undefined
    for (let round = 0; round < 8; round++) {
      const nexts = clients.flatMap((client) =>
        [1, 2].map(() => ({ client, next: recordOf({ epoch: 2 * round + 1 }) })),
      )
      const outcomes = await Promise.all(nexts.map(({ client, next }) => client.swap(stored, next)))
      const won = nexts.filter((_, index) => outcomes[index]?.isSwapped)
      t.equal(won.length, 1, `round ${round}`)
      stored = won[0]?.next
      for (const outcome of outcomes) {
        if (!outcome.isSwapped) t.ok(areSameRecords(outcome.found, stored), 'the others find it')
      }
    }
  })

  test('reads are linearizable', async (t, open) => {
    const [writer, reader] = [await open(), await open()]
    let stored: ArbiterRecord | undefined
    let isDone = false
    let newest = 0
    const reading = (async () => {
      for (let last = 0; !isDone;) {
        const floor = Math.max(last, newest)
        const epoch = (await reader.read())?.epoch ?? 0
        if (epoch < floor) t.fail(`read ${epoch} after ${floor}`)
        last = epoch
      }
    })()
    for (let epoch = 1; epoch <= 20; epoch++) {
      const next = recordOf({ epoch })
      t.ok((await writer.swap(stored, next)).isSwapped)
      stored = next
      newest = epoch
    }
    isDone = true
    await reading
  })

  test('the smallest and largest records round-trip', async (t, open) => {
    const arbiter = await open()
    const large = Array.from({ length: maxHolders }, (_, index) => {
      return { member: 'b', incarnation: incarnationOf(2n ** 64n - 9n + BigInt(index)) } as const
    })
    const claims = [0n, 2n ** 128n - 1n] as const
    const small = { ...recordOf({ claim: claims[0] }), inSync: [] }
    const big = { ...recordOf({ claim: claims[1], epoch: Number.MAX_SAFE_INTEGER }), inSync: large }
    t.same(await arbiter.swap(undefined, small), { isSwapped: true })
    t.same(await arbiter.read(), small)
    t.same(await arbiter.swap(small, big), { isSwapped: true })
    t.same(await arbiter.read(), big)
  })

  test('a watcher gets the current record, then each change', async (t, open) => {
    const [watcher, other] = [await open(), await open()]
    const seen = collect(watcher)
    await seen.until((notice) => notice.kind === 'reach' && notice.isReachable)
    await seen.until((notice) => notice.kind === 'record' && notice.record === undefined)
    const first = recordOf({ epoch: 1 })
    await other.swap(undefined, first)
    await seen.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, first))
    const second = recordOf({ epoch: 2 })
    await other.swap(first, second)
    await seen.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, second))
    seen.end()
    const third = recordOf({ epoch: 3 })
    await other.swap(second, third)
    const late = collect(watcher)
    await late.until((notice) => notice.kind === 'record' && areSameRecords(notice.record, third))
    t.notOk(
      seen.notices.some((notice) => notice.kind === 'record' && notice.record?.epoch === 3),
      'a listener that was taken back hears nothing',
    )
    late.end()
  })

  test('calls reject after an abort or after close', async (t, open) => {
    const arbiter = await open()
    const reason = new Error('enough')
    await t.rejects(arbiter.read(AbortSignal.abort(reason)), reason)
    await t.rejects(arbiter.swap(undefined, recordOf({}), AbortSignal.abort(reason)), reason)
    t.equal(await arbiter.read(), undefined, 'it was not even asked')
    await Promise.all([arbiter.close(), arbiter.close()])
    await t.rejects(arbiter.read(), { code: 'ERR_HOTPAIR_CLOSED' })
    await t.rejects(arbiter.swap(undefined, recordOf({})), { code: 'ERR_HOTPAIR_CLOSED' })
    arbiter.watch(() => t.fail('a listener is called after close'))()
  })
}

/** The notices that a watcher has received. */
export interface Seen {
  readonly notices: readonly ArbiterNotice[]
  until(matches: (notice: ArbiterNotice) => boolean): Promise<ArbiterNotice>
  end(): void
}

/** Watches `arbiter`. */
export function collect(arbiter: ArbiterPort): Seen {
  const notices: ArbiterNotice[] = []
  const waiting = new Set<() => void>()
  const end = arbiter.watch((notice) => {
    notices.push(notice)
    for (const check of [...waiting]) check()
  })
  return {
    notices,
    end,
    until(matches) {
      return new Promise((resolve) => {
        const check = (): void => {
          const found = notices.find(matches)
          if (found === undefined) return
          waiting.delete(check)
          resolve(found)
        }
        waiting.add(check)
        check()
      })
    },
  }
}
