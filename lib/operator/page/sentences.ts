/**
 * Each event as a sentence, whose subject is the member that tells it. Pure.
 */

import type { RoleCause, RoleEvent, SwitchoverOutcome } from '#lib/api/events.js'
import type { Told } from './happenings.js'
import { count, duration, many, plain } from './words.js'

/** How much it matters to whoever looks back: `detail` is hidden until it is asked for. */
export type Weight = 'grave' | 'change' | 'detail'

export interface Sentence {
  readonly weight: Weight
  readonly says: string
}

const causes: Readonly<Record<RoleCause, string>> = {
  opened: 'opened',
  'first-up': 'the first of both',
  'draw-won': 'the draw between two that start',
  'heard-primary': 'it hears a primary',
  paired: 'in sync',
  takeover: 'takeover',
  renounced: 'the other one renounced',
  resync: 'it lost step and loads again',
  switchover: 'switchover',
  'higher-epoch': 'the other one rules in a later reign',
  'peer-lost': 'the other one is lost',
  'deliver-stuck': 'a delivery did not end',
  closed: 'closed',
  invariant: 'a rule of its own was broken',
  suspect: 'the frame inside which the other one hung',
  forced: 'an operator said so',
  reunion: 'both had ruled, and met again',
}

/** Why a member has its role, in words. */
export function causeWords({ cause, verdict }: Pick<RoleEvent, 'cause' | 'verdict'>): string {
  return verdict === undefined ? causes[cause] : `${causes[cause]}: ${plain(verdict)}`
}

const outcomes: Readonly<Record<SwitchoverOutcome, string>> = {
  done: 'has handed over',
  'not-possible': 'could not hand over: nothing was begun',
  timeout: 'did not hand over: not all was drained in time',
  cancelled: 'did not hand over: it was taken back',
  'standby-lost': 'did not hand over: the standby was lost',
  refused: 'rules again: the other one gave it up or was lost',
  unknown: 'has handed over and cannot tell whether the other one rules',
  closed: 'was closed while it handed over',
}

const modes = {
  solo: 'rules alone',
  paired: 'is paired: the other one may take over',
  waiting: 'sends nothing new for now',
}

/** `: why`, where there is a why. */
const after = (why: string | undefined) => (why === undefined || why === '' ? '' : `: ${why}`)

type Sentences = {
  readonly [Type in Told['type']]: (told: Extract<Told, { type: Type }>) => Sentence
}

const sentences: Sentences = {
  role: (told) => {
    return { weight: 'change', says: `is ${told.role}, was ${told.from} (${causeWords(told)})` }
  },
  mode: ({ mode }) => ({ weight: mode === 'waiting' ? 'detail' : 'change', says: modes[mode] }),
  verdict: ({ verdict, silenceMs }) => {
    const silence = verdict === 'alive' ? '' : `, after ${duration(silenceMs)}`
    return { weight: 'detail', says: `finds the other one ${plain(verdict)}${silence}` }
  },
  takeover: ({ inDoubt, tookMs, epoch, verdict }) => {
    const doubt = inDoubt.length === 0 ? '' : `; ${many(inDoubt.length, 'output')} in doubt`
    const says = `took over in ${duration(tookMs)}, reign ${epoch} (${plain(verdict)})${doubt}`
    return { weight: 'grave', says }
  },
  switchover: ({ outcome, tookMs }) => {
    return { weight: 'change', says: `${outcomes[outcome]}, after ${duration(tookMs)}` }
  },
  operator: ({ what, to, by, count: times = 1, reason }) => {
    const from = by ?? 'somebody'
    if (what === 'refused') {
      const whose = times === 1 ? `a request of ${from} away` : `${times} away, the last of ${from}`
      return { weight: 'detail', says: `turned ${whose}` }
    }
    const why = reason === undefined ? '' : `“${reason}”`
    if (what === 'force') {
      const says = `was asked by ${from} to have member ${to} begin anew${after(why)}`
      return { weight: 'grave', says }
    }
    return { weight: 'change', says: `was asked by ${from} to hand over${after(why)}` }
  },
  observed: ({ verdict }) => {
    return { weight: 'grave', says: `would have taken over now: ${plain(verdict)}` }
  },
  skipped: ({ frameNo }) => {
    const says = `left out frame ${count(frameNo)}, inside which the other one hung`
    return { weight: 'grave', says }
  },
  reunion: ({ outcome }) => {
    return { weight: 'grave', says: `met the other one, which had ruled too: ${plain(outcome)}` }
  },
  orphaned: ({ frameCount, path }) => {
    const where = path === undefined ? '' : `; listed in ${path}`
    const says = `gave up a state with ${many(frameCount, 'frame')} that the pair has not${where}`
    return { weight: 'grave', says }
  },
  fault: ({ error }) => ({ weight: 'grave', says: `${error.code}: ${error.message}` }),
  resync: ({ member, reason }) => {
    return { weight: 'change', says: `tells that member ${member} loads again: ${plain(reason)}` }
  },
  refused: ({ address, message }) => {
    return { weight: 'detail', says: `turned ${address} away: ${message}` }
  },
  link: ({ address, up, reason }) => {
    return { weight: 'detail', says: `link to ${address} ${up ? 'up' : 'down'}${after(reason)}` }
  },
  unit: ({ place, reason }) => {
    const who = place === 'process' ? 'its unit sends its beats' : 'sends its beats itself'
    return { weight: 'detail', says: `${who}${after(reason)}` }
  },
  arbiter: ({ isReachable, reason }) => {
    if (isReachable) return { weight: 'detail', says: 'reaches the arbiter' }
    return { weight: 'change', says: `does not reach the arbiter${after(reason)}` }
  },
}

export function sentenceOf(told: Told): Sentence {
  // The map pairs types and functions.
  const write = sentences[told.type] as (told: Told) => Sentence
  return write(told)
}
