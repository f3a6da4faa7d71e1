import t from 'tap'
import { Quarantine, quarantineMs } from '#lib/server/replica/quarantine.js'
import { Suspects } from '#lib/server/replica/suspects.js'
import { digestOf, markOfCall } from '#lib/wire/call-mark.js'

const callOf = (n: number) => ({ kind: 'query', name: 'search', args: `${n}` }) as const
const known = (n: number) => ({ call: callOf(n), digest: digestOf(callOf(n)) })

t.test('the quarantine is bounded in size and time', async (t) => {
  let now = 0
  const quarantine = new Quarantine(() => now)
  quarantine.add(known(0), Number.POSITIVE_INFINITY)
  for (let n = 1; n <= 200; n++) quarantine.add(known(n), 5)
  t.same(
    [0, 1, 200].map((n) => !!quarantine.find(callOf(n))),
    [true, false, true],
  )
  now = quarantineMs
  t.ok(quarantine.isEmpty)
})

t.test('a digest matches only a query, and an entry may be for one caller', async (t) => {
  const quarantine = new Quarantine(() => 0)
  quarantine.add({ digest: known(1).digest })
  quarantine.add({ ...known(2), isPerCaller: true })
  t.notOk(!!quarantine.find({ ...callOf(1), kind: 'command' }))
  t.same(
    [1, 2].map((n) => !!quarantine.find({ ...callOf(n), caller: 'ann' })),
    [true, false],
  )
})

t.test('a query whose frame never arrived is named when it is sent again', async (t) => {
  const faults: string[] = []
  const suspects = new Suspects({ now: () => 0, fault: ({ message }) => faults.push(message) })
  suspects.onPeerHung(7, markOfCall(callOf(1), 0, 7))
  suspects.review([], undefined)
  for (let count = 0; count < 2; count++) t.equal(suspects.read(callOf(1), t.fail), 'refused')
  t.match(faults, { length: 2, 1: /query "search"/ })
})
