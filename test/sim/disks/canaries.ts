/** Known bugs, which the seeds of `--disks` must find. */

import type { Effect } from '#lib/core/effect.js'
import type { SimWraps } from '#lib/sim/member.js'
import { millis } from '#lib/util/branded.js'
import { rememberedEpochs } from '../check/faults.js'
import type { Canary } from '../storage/canaries.js'
import type { State } from '../storage/judge.js'
import { changing } from '../swarm/availability-canaries.js'
import { over } from '../swarm/over.js'

type Wraps = SimWraps<State>

function changingEffects(change: (effect: Effect) => Effect): Wraps {
  return {
    step: (own) => (state, event, config) => {
      const next = own(state, event, config)
      return { ...next, effects: next.effects.map(change) }
    },
  }
}

/** The rule of 0.4.0: a start by permit ignores the position, and counts as an operator's choice. */
const permitOverrides: Wraps = {
  arbiter: (own) => over(own, { positionEveryMs: millis(3_600_000) }),
  ...changingEffects((effect) =>
    effect.isUncompared ? { ...effect, isOverriding: true } : effect,
  ),
}

/** A primary that has not compared the disks continues the output numbers of its own. */
const seriesKept: Wraps = changingEffects(({ isUncompared: _, ...effect }) => effect)

/** A member reports that it keeps its files, and prunes them. */
const filesPruned: Wraps['server'] = (server) => {
  const { log } = server.storage
  const keepFiles = log.keepFiles.bind(log)
  log.keepFiles = (isWanted) =>
    keepFiles(isWanted && server.replica.epochHistory.epochs.length < rememberedEpochs)
  return server
}

export const diskCanaries: Readonly<Record<string, Canary>> = {
  'permit-overrides-peer': { breaks: 'S10', mode: 'disks', wraps: permitOverrides },
  'primary-never-gives-way': {
    breaks: 'S6',
    firstSeed: 31,
    mode: 'disks',
    wraps: changing(({ isAhead: _, ...event }) => event),
  },
  'uncompared-files-pruned': {
    breaks: 'S10',
    firstSeed: 3,
    mode: 'disks',
    wraps: { server: filesPruned },
  },
  'series-kept-after-permit': { breaks: 'S3', mode: 'disks', wraps: seriesKept },
}
