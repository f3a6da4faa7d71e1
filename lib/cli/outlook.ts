/**
 * Who rules a pair, would it go on if that one died now, and why it rules: in words for a terminal.
 * Pure.
 */

import type { MemberSight, PairSight } from '../operator/status.js'
import { type MemberId, peerOf } from '../util/branded.js'
import { causeInWords } from './causes.js'
import { rulersOf } from './look.js'
import { dayAndTime, duration } from './quantities.js'

export interface Answer {
  readonly state: PairSight['outlook']['state']
  /** Who rules, and who could. */
  readonly answer: string
  /** What is missing; undefined where nothing is. */
  readonly because: string | undefined
  /** Since when and why the primary rules; undefined where that is not known. */
  readonly reign: string | undefined
}

export function answerOf(pair: PairSight): Answer {
  const { state, ruler, because } = pair.outlook
  const [first] = rulersOf(pair)
  return {
    state,
    answer: ruler === undefined ? unruled(state) : ruled(ruler, state),
    because: state === 'ok' ? undefined : because,
    reign: ruler === first?.member ? reignOf(first) : undefined,
  }
}

function unruled(state: Answer['state']): string {
  return state === 'split' ? 'both members are primary' : 'nobody is primary'
}

function ruled(ruler: MemberId, state: Answer['state']): string {
  return `${ruler} is primary, ${peerOf(ruler)} ${state === 'ok' ? 'can' : 'CANNOT'} take over`
}

function reignOf(ruler: MemberSight | undefined): string | undefined {
  if (ruler?.since === undefined) return undefined
  const { member, at, since, cause, verdict } = ruler
  const why = causeInWords(cause, verdict)
  return `${member} rules since ${dayAndTime(since)}, for ${duration(at - since)}: ${why}`
}
