/** What is searched. The larger the faults' state space, the narrower the other bounds. */

import { type Bounds, type Fault, faults } from './world.js'

const common = faults.filter((fault) => fault !== 'outages' && fault !== 'losses')
/** Without an arbiter, a partition ends in a split brain by design. */
const accurate = common.filter((fault) => fault !== 'partitions')
const arbiter = { hasArbiter: true }
const established = { isEstablished: true }
const moving = { ...established, hasNewArbiter: true }
const startUp = { frames: 0, isStartUpOnly: true }

const pairsWithArbiter: readonly (readonly [Fault, Fault])[] = [
  ['closes', 'stalls'],
  ['closes', 'switchovers'],
  ['closes', 'closes'],
  ['closes', 'deaths'],
  ['closes', 'cuts'],
  ['closes', 'hangs'],
  ['closes', 'stepDowns'],
  ['deaths', 'stalls'],
  ['deaths', 'switchovers'],
  ['deaths', 'deaths'],
  ['deaths', 'cuts'],
  ['deaths', 'hangs'],
  ['deaths', 'stepDowns'],
  ['cuts', 'stalls'],
  ['cuts', 'cuts'],
  ['cuts', 'hangs'],
  ['cuts', 'stepDowns'],
  ['hangs', 'hangs'],
  ['hangs', 'stepDowns'],
  ['stepDowns', 'stepDowns'],
]

const pairsWithoutArbiter = accurate.flatMap((first, index) =>
  accurate.slice(index).map((second) => [first, second] as const),
)

function entry(occurring: readonly Fault[], rest: Bounds): [string, Bounds] {
  const counts: Partial<Record<Fault, number>> = {}
  for (const fault of occurring) counts[fault] = (counts[fault] ?? 0) + 1
  const name = [
    occurring.join(' + ') || 'no fault',
    rest.hasArbiter ? 'with an arbiter' : 'without an arbiter',
    rest.isEstablished ? 'in an established pair' : 'from the start',
    ...(rest.hasNewArbiter ? ['restarting with a new arbiter'] : []),
    ...(rest.isStartUpOnly ? ['until one member follows'] : []),
  ]
  return [name.join(', '), { ...counts, ...rest }]
}

/** The longest searches come first, so that both threads finish together. */
export const cases: Readonly<Record<string, Bounds>> = Object.fromEntries([
  ...(['deaths', 'stalls', 'partitions'] as const).map((fault) =>
    entry([fault], { ...arbiter, ...startUp }),
  ),
  ...pairsWithArbiter.map((pair) =>
    entry(pair, { ...arbiter, ...established, restartsLate: true }),
  ),
  ...common.map((fault) => entry([fault], { ...arbiter, ...established, requests: 3 })),
  ...(['cuts', 'hangs', 'stepDowns'] as const).map((fault) => entry([fault], arbiter)),
  ...[{}, arbiter].flatMap((former) => [
    entry(['closes'], { ...former, ...moving }),
    ...(['deaths', 'cuts'] as const).map((fault) =>
      entry(['deaths', fault], { ...former, ...moving, restartsLate: true }),
    ),
  ]),
  entry([], { ...arbiter, frames: 2 }),
  ...pairsWithoutArbiter.map((pair) => entry(pair, established)),
  ...accurate.map((fault) => entry([fault], {})),
  entry([], { frames: 2 }),
])
