/** Weakened rules of `test/core/two-copies-model.ts`, which the seeds of `--copies` must find in the product. */

import type { Canary } from '../storage/canaries.js'
import { changing } from '../swarm/availability-canaries.js'

const nowhere = { epoch: 0, frames: 0 }

/** Changes each member's `TwoCopies`. */
function inMembers(change): Pick<Canary, 'mode' | 'wraps'> {
  const server = (own) => {
    if (own.storage.secondCopy) change(own.storage.secondCopy, own)
    return own
  }
  return { mode: 'copies', wraps: { server } }
}

/** Replaces a method of the witness's `TailKeeper`. `change` gets the original first. */
function inWitness(method: string, change): Pick<Canary, 'mode' | 'plant'> {
  const changeKeeper = (keeper) => {
    const own = keeper[method].bind(keeper)
    keeper[method] = (...values) => change(own, ...values)
  }
  return { mode: 'copies', plant: (world) => Object.assign(world.tail, { changeKeeper }) }
}

const grantsAnyLog = inWitness('allows', (own, current, next, log) =>
  log ? Promise.resolve(true) : own(current, next, log),
)

export const copiesCanaries: Readonly<Record<string, Canary>> = {
  'commit-on-one-disk': {
    breaks: 'S13',
    ...inMembers((copies) =>
      Object.defineProperty(copies, 'frameNo', { value: Number.MAX_SAFE_INTEGER }),
    ),
  },
  'no-fetch': {
    breaks: 'S2',
    ...grantsAnyLog,
    wraps: changing((event) =>
      event.tail ? { ...event, tail: { ...event.tail, end: nowhere } } : event,
    ),
  },
  'no-seal': {
    breaks: 'S13',
    ...inWitness('serve', (own, record, primary, request) =>
      own(
        request.epoch && record ? { ...record, primary, epoch: request.epoch } : record,
        primary,
        request,
      ),
    ),
  },
  'base-is-own-end': {
    breaks: 'S13',
    ...inMembers((copies, { storage }) => {
      const beginEpoch = copies.beginEpoch.bind(copies)
      copies.beginEpoch = (isPrimary) => {
        if (isPrimary) copies.secure(storage.log.frames)
        beginEpoch(isPrimary)
      }
    }),
  },
  'length-only': {
    breaks: 'S2',
    mode: 'copies',
    wraps: {
      step: (own) => (state, event, config) => {
        const { tail } = event
        if (!tail || state.stored?.kind !== 'recovered') return own(state, event, config)
        const end = { ...tail.end, epoch: state.stored.epoch }
        return own(state, { ...event, tail: { ...tail, end } }, config)
      },
    },
    plant: grantsAnyLog.plant,
  },
}
