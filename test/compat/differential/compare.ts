/** Compares what the same steps have shown on a release and on this build. */

import { inspect, isDeepStrictEqual } from 'node:util'
import { fc } from '../../support/fast-check.js'
import { accepted } from './accepted.js'
import { show } from './service.js'

const shrinkMs = 1_000 * Number(process.env.SHRINK_SECONDS ?? 120)

const textOf = (run) =>
  run && `${run.result}, aliases ${run.aliases}, changes its arguments: ${run.changesArguments}`

/** Causes come before their effects. */
function* differencesOf(theirs, ours) {
  for (const place of new Set([...theirs.runs.keys(), ...ours.runs.keys()])) {
    const [one, other] = [theirs.runs.get(place), ours.runs.get(place)]
    if (textOf(one) !== textOf(other))
      yield {
        part: 'operation',
        theirs: one,
        ours: other,
        text: [(one ?? other).source, textOf(one), textOf(other)],
      }
  }
  if (theirs.answer !== ours.answer)
    yield {
      part: 'answer',
      theirs: theirs.answer,
      ours: ours.answer,
      text: ['the answer', theirs.answer, ours.answer],
    }
  for (const table of Object.keys({ ...theirs.rows, ...ours.rows })) {
    const [one, other] = [theirs.rows[table], ours.rows[table]]
    if (!isDeepStrictEqual(one, other) && show(one) !== show(other))
      yield {
        part: 'rows',
        table,
        theirs: one,
        ours: other,
        text: [`the rows of ${table}`, show(one), show(other)],
      }
  }
  const text = ['the outputs', show(theirs.outputs), show(ours.outputs)]
  if (text[1] !== text[2]) yield { part: 'outputs', text }
}

/** Whether the same operations have run and failed, so that no state differs that the rows do not show. */
function leavesSameState(step, theirs, ours): boolean {
  const course = ({ runs, rows, outputs }) => ({
    failures: Array.from(runs, ([place, { result }]) => [
      place,
      result.startsWith('throws') && result,
    ]),
    ...{ rows, outputs },
  })
  return step.idempotencyKey === undefined && isDeepStrictEqual(course(theirs), course(ours))
}

export class Comparison {
  /** After an accepted difference, the two states may differ. */
  isOver = false
  readonly #against: string
  /** What this build has shown so far. */
  readonly #history = []

  /** `against` is the release, and ends with `+` if this build runs with `compatibility`. */
  constructor(against: string) {
    this.#against = against
  }

  /** Throws for a difference that is not accepted. Returns the reason for one that is. */
  check(step, theirs, ours): string | undefined {
    this.#history.push({ step, ...ours })
    const [difference] = this.isOver ? [] : differencesOf(theirs, ours)
    if (difference === undefined) return undefined
    const facts = { ...difference, step, shown: ours, history: this.#history }
    const entry = accepted.find(
      ({ against, matches }) => against.includes(this.#against) && matches(facts),
    )
    this.isOver = step.type !== 'query' && !leavesSameState(step, theirs, ours)
    if (entry) return entry.reason
    const [what, one, other] = difference.text.map((each) => `${each}`.slice(0, 600))
    throw new Error(
      `step ${this.#history.length}, ${what}\n${this.#against}: ${one}\nthis build: ${other}`,
    )
  }
}

/** Runs `compare` for generated values, and fails with the smallest that it finds to throw. */
export async function assertNoDifference(t, arbitrary, numRuns: number, compare): Promise<void> {
  const counts = { compared: 0 }
  const count = (reason = 'compared') => {
    counts[reason] = (counts[reason] ?? 0) + 1
  }
  let shrinkUntil = Infinity
  const property = fc.property(arbitrary, async (value) => {
    try {
      if (Date.now() < shrinkUntil) await compare(value, count)
    } catch (error) {
      shrinkUntil = Math.min(shrinkUntil, Date.now() + shrinkMs)
      throw error
    }
  })
  const onAllRunsComplete = ({ failed, counterexample, errorInstance, seed }) => {
    t.comment(JSON.stringify(counts, null, 1))
    if (!failed) return
    t.comment(`FUZZ_SEED=${seed}\n${inspect(counterexample[0], { depth: null, breakLength: 160 })}`)
    throw errorInstance
  }
  await fc.assert(property, { numRuns, plugins: [() => ({ onAllRunsComplete })] })
  t.ok(counts.compared > 5 * numRuns, 'accepted differences end few programs early')
}
