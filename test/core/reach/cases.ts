/** What is searched. The larger the faults' state space, the narrower the other bounds. */

import { type Bounds, type Fault, faults } from './world.js'

const common = faults.slice(0, faults.indexOf('outages'))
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

const late = { ...arbiter, ...established, restartsLate: true }
const short = { ...late, endsAtTransfer: true }
const logged = { permitKind: 'claim' } as const
const idle = { ...short, ...logged, frames: 0 }
const outage = { outages: 2, startsInOutage: true }

/** The rules of docs/PROTOCOL.md#two-of-three, and the deadlines. */
const twoOfThree: readonly (readonly [readonly Fault[], Bounds])[] = [
  [['deaths', 'partitions'], idle],
  [['deaths', 'partitions'], { ...short, ...outage, permitKind: 'consent' }],
  [['deaths', 'deaths'], idle],
  [['deaths', 'hangs'], { ...idle, ...outage }],
  [['deaths', 'hangs'], { ...short, ...logged }],
  [['deaths', 'hangs'], { ...short, ...logged, hasStaleSolo: true }],
  [['deaths', 'stepDowns'], idle],
  [['deaths', 'switchovers'], idle],
  [['deaths', 'losses'], { ...short, ...logged }],
  [['deaths'], { ...short, ...logged, ...outage }],
  [['closes'], { ...short, ...logged }],
  [['deaths', 'outages'], { ...late, ...logged }],
  [['closes', 'outages'], { ...late, ...logged }],
  [['losses', 'partitions'], { ...short, frames: 0 }],
  [['losses', 'closes'], { ...late, ...logged, frames: 0 }],
  [['hangs'], { ...late, hasDeadlines: true }],
  [['outages'], { ...short, hasDeadlines: true, permitKind: 'consent' }],
]

/** A party that goes back in time, is new, or is reached by one member only. */
const evidence: readonly (readonly [readonly Fault[], Bounds])[] = [
  [['oldDisks'], { ...late, ...logged }],
  [['deaths', 'oldRecords'], { ...late, ...logged }],
  [['deaths', 'partitions', 'outages'], { ...short, hasRetirements: true }],
  [['deaths'], { ...late, ...moving, startsUnheard: true }],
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
    ...(rest.permitKind ? [`with ${rest.permitKind} permits`] : []),
    ...(rest.startsInOutage ? ['during an outage'] : []),
    ...(rest.hasStaleSolo ? ['with a stale solo flag'] : []),
    ...(rest.hasRetirements ? ['with retirements'] : []),
    ...(rest.startsUnheard ? ['unheard'] : []),
    ...(rest.hasDeadlines ? ['with deadlines'] : []),
    ...(rest.isStartUpOnly || rest.endsAtTransfer ? ['until one member follows'] : []),
  ]
  return [name.join(', '), { ...counts, ...rest }]
}

/** The longest searches come first, so that both threads finish together. */
export const cases: Readonly<Record<string, Bounds>> = Object.fromEntries([
  ...(['deaths', 'stalls', 'partitions'] as const).map((fault) =>
    entry([fault], { ...arbiter, ...startUp }),
  ),
  ...[...twoOfThree, ...evidence].map(([occurring, rest]) => entry(occurring, rest)),
  ...pairsWithArbiter.map((pair) => entry(pair, late)),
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
  entry(['stepDowns', 'stepDowns', 'deaths'], {
    ...established,
    restartsLate: true,
    lacksMemory: true,
  }),
  entry([], { frames: 2 }),
])
