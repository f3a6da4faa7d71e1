/** Known bugs, which the seeds of `--changes` must find. Each takes a fix out of the library. */

import { TableRows } from '#lib/tables/table-rows.js'
import type { Canary } from '../storage/canaries.js'

/** Calls `plant` before each frame. What that returns is called after the frame. */
function inFrames(plant): Pick<Canary, 'mode' | 'wraps'> {
  const app = (given) => ({
    ...given,
    process(root, frame, ctx) {
      const restore = plant(root.rows.database, frame)
      try {
        return given.process(root, frame, ctx)
      } finally {
        restore?.()
      }
    },
  })
  return { mode: 'changes', wraps: { app } }
}

function replace(target: object, method: string, replacement): () => void {
  const own = target[method]
  target[method] = function (...args) {
    return replacement(() => own.apply(this, args), ...args)
  }
  return () => (target[method] = own)
}

/** Of the tables that await a rewrite, only the first has pending indexes. Nothing verifies the others. */
function trustSecondIndex({ rehearsal, schema, bindings }) {
  const isOld = ({ name, version }) =>
    bindings.get(name)?.version < version || bindings.get(name)?.rewrite
  const first = [...schema.values()].find(isOld)
  const restorers = [
    replace(rehearsal, 'leavesAlone', (own, declared) => declared !== first || own()),
    replace(TableRows.prototype, 'verifierOf', () => undefined),
  ]
  return () => restorers.map((restore) => restore())
}

/** In such frames, the errors whose code matches count as the handler's own. */
const notKept = (isMeant, codes: RegExp) => (database, frame) =>
  isMeant(frame)
    ? replace(database, 'obstruct', (own, error) => (codes.test(error.code) ? error : own()))
    : undefined

/** The report of the failed handler would end the seed before the loss shows. */
function ignoreReports(world): void {
  replace(world.workload, 'isExpected', (own, { code }) => own() || code.endsWith('PROCESS_THREW'))
}

const isResult = ({ source, timer }) => source === undefined && timer === undefined
const isTimer = ({ timer }) => timer !== undefined
const isMessage = ({ topic }) => topic !== undefined

export const changeCanaries: Readonly<Record<string, Canary>> = {
  'second-index-stale': { breaks: 'S5', ...inFrames(trustSecondIndex) },
  'failed-migrate-loses-result': { breaks: 'S2', ...inFrames(notKept(isResult, /MIGRATE/)) },
  'full-tables-lose-result': {
    breaks: 'S2',
    firstSeed: 12,
    ...inFrames(notKept(isResult, /FULL/)),
  },
  'message-not-kept': {
    breaks: 'S2',
    plant: ignoreReports,
    ...inFrames(notKept(isMessage, /MIGRATE|FULL/)),
  },
  'timers-not-kept': {
    breaks: 'S2',
    firstSeed: 13,
    plant: ignoreReports,
    ...inFrames(notKept(isTimer, /MIGRATE|FULL/)),
  },
  'standby-index-fills-primary': {
    breaks: 'S6',
    firstSeed: 2,
    ...inFrames(({ headroom }) => void Object.assign(headroom, { fitsSpare: () => true })),
  },
}
