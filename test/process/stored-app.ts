/** A pair with `storage` that runs `programs/stored.ts`, and the checks of its cold starts. */

import { fileURLToPath } from 'node:url'
import { ids, ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

const program = fileURLToPath(new URL('./programs/stored.js', import.meta.url))

/** A `compactBytes` that the program fills within seconds. */
export const compactSoon = 131_072

export const createStored = (t, sync, compactBytes = 1_048_576) =>
  ProcessPair.create(t, program, { storage: { sync, compactBytes } })

/** Resolves once the members are paired and `batches` more have been accepted. */
export async function untilAccepted(pair, batches = 10) {
  await pair.untilPaired()
  const from = pair.log.length
  await eventually(() => pair.lines('accepted', from).length >= batches, 'inputs are accepted')
}

/** The most that was accepted, known to be on disk or compacted, since line `from`. */
export const highest = (pair, key, from = 0) =>
  pair.lines('accepted', from).reduce((most, line) => Math.max(most, line[key]), 0)

/** Stops or kills both members under load, and starts them in either order. */
export async function coldStarts(t, sync, rounds) {
  const pair = await createStored(t, sync)
  const env = { PAUSE_MS: '5' }
  let last = null
  for (let round = 0; round <= rounds; round += 1) {
    const order = round % 2 === 0 ? ids : ids.toReversed()
    const from = pair.log.length
    const first = pair.start(order[0], { env })
    if (round % 5 < 3) await eventually(() => first.out !== '', `${order[0]} is open`)
    pair.start(order[1], { env })
    await untilAccepted(pair, 10 + ((round * 7) % 30))
    if (last) assertResumed(t, pair, { ...last, from, name: `round ${round}` })
    const signal = round % 3 === 1 ? 'SIGTERM' : 'SIGKILL'
    // Every fourth round, one member outlives the other and runs solo.
    if (round % 4 >= 2) await pair.kill(order[0], signal)
    await pair.kill(ids, signal)
    const accepted = highest(pair, 'accepted', from)
    const isLossless = sync === 'always' || signal === 'SIGTERM'
    const promised = isLossless ? accepted : highest(pair, 'durable', from)
    last = { accepted, promised, isLossless, history: pair.lines('began').at(-1).history }
  }
  assertOutputs(t, pair.lines('output'))
}

function assertResumed(t, pair, { accepted, promised, isLossless, history, from, name }) {
  const began = pair.lines('began', from)[0]
  t.ok(began.count >= promised, `${name} resumes at ${began.count}; ${promised} was promised`)
  if (isLossless) t.equal(began.history, history, `${name} keeps the history`)
  if (began.count < accepted) {
    const codes = JSON.stringify(pair.lines('fault', from))
    t.match(codes, 'ERR_HOTPAIR_STORAGE_LOSS', `${name} reports its loss`)
    t.not(began.history, history)
  }
  const output = pair.lines('output').findLast(({ count }) => count === began.count)
  if (output) t.equal(began.hash, output.hash, `${name} has the state that was announced`)
}

function assertOutputs(t, outputs) {
  const known = new Map()
  const reused = outputs.filter(({ history, number, hash }) => {
    const key = `${history} ${number}`
    if (!known.has(key)) known.set(key, hash)
    return known.get(key) !== hash
  })
  t.same(reused, [], 'no output number is reused for other bytes')
  const counts = new Set(outputs.map(({ count }) => count))
  t.equal(
    counts.size,
    outputs.reduce((most, { count }) => Math.max(most, count), 0),
    'no output is missing',
  )
}
