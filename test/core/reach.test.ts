// suite: full, computing
/**
 * Explores breadth first, with the real `step`, every state that two members can reach.
 *
 * `reach/` defines the model: one input, at most four packets each way, two transfer requests in
 * a row, an optional arbiter, and every ordering. In every state the invariants hold, at most
 * one member may send unacknowledged outputs, every new primary and any standby that may take over
 * hold everything accepted or released, and no history begins while a member holds the old one.
 * If no further fault occurs, the pair can recover from every state in which no process has ended,
 * or the survivor may continue the history, or no member holds any state.
 *
 * `reach/cases.ts` has chosen cases with disks, outages and a lost record. Of the other faults it has
 * each one and every pair, except these pairs with an
 * arbiter, which do not fit into ten minutes: a partition with any fault, and a stall or a
 * switchover with a stall, a switchover, a hang or a step-down, and a switchover with a cut.
 *
 * `REACH` in the environment replaces the cases and the mutations:
 * `REACH='{"more":{"deaths":1,"stalls":1}}' node build-dev/test/core/reach.test.js`.
 */

import { once } from 'node:events'
import { env } from 'node:process'
import { Worker } from 'node:worker_threads'
import t from 'tap'
import { cases } from './reach/cases.js'
import { mutations } from './reach/mutations.js'
import type { Walk } from './reach/walk.js'
import type { Job } from './reach/worker.js'
import type { Bounds } from './reach/world.js'

// A guard: twice the ten minutes that the file may take on two idle cores.
const timeout = 1_200_000
t.setTimeout(timeout)
t.jobs = 2

async function search(job: Job): Promise<Walk> {
  const worker = new Worker(new URL('./reach/worker.js', import.meta.url), {
    workerData: job,
    // Most successors are known already and become garbage at once.
    resourceLimits: { maxYoungGenerationSizeMb: 192, maxOldGenerationSizeMb: 4096 },
  })
  const [result] = await once(worker, 'message')
  return result
}

const chosen: Record<string, Bounds> | null = JSON.parse(env['REACH'] ?? 'null')

for (const [name, bounds] of Object.entries(chosen ?? cases)) {
  t.test(`all properties hold: ${name}`, { timeout }, async (t) => {
    const { states, stuck, undecided, outOfBounds, failure } = await search({ bounds })
    t.comment(`${states} states, ${stuck} need an operator, ${undecided} undecided within bounds`)
    t.comment(`${outOfBounds} transitions lead out of bounds`)
    t.equal(failure, undefined, 'no violation and no dead end')
  })
}

for (const [mutation, { bounds, expected }] of Object.entries(chosen ? {} : mutations)) {
  t.test(`the search detects that ${mutation}`, { timeout }, async (t) => {
    const { failure } = await search({ bounds, mutation })
    t.comment(failure ?? 'not detected')
    t.match(failure, expected)
  })
}
