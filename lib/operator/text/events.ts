/**
 * Something that has happened, as one line: when, on which member, what, and what there is to know
 * about it. Pure.
 */

import type { RoleCause, Verdict } from '../../api/events.js'
import { printable } from '../../util/printable.js'
import type { Entry } from '../event-log.js'
import { counted, dayAndTime, duration } from './format.js'

type Told = Readonly<Record<string, unknown>>

/** What each event says behind its name. */
const sentences: Readonly<Record<Entry['type'], (told: Told) => string>> = {
  role: ({ from, role, epoch, cause, verdict }) =>
    `from ${from} to ${role} in reign ${epoch}: ${describeCause(cause, verdict)}`,
  mode: ({ mode, epoch }) => `${mode} in reign ${epoch}`,
  verdict: ({ verdict, silenceMs }) => {
    if (verdict === 'alive') return 'the other member is alive'
    return `the other member is ${verdict}, silent for ${time(silenceMs)}`
  },
  takeover: ({ epoch, frameNo, tookMs, inDoubt }) => {
    const doubts = counted(Array.isArray(inDoubt) ? inDoubt.length : 0, 'output')
    return `rules in reign ${epoch} from frame ${frameNo} on, after ${time(tookMs)}; in doubt: ${doubts}`
  },
  observed: ({ verdict, epoch }) =>
    `would have taken reign ${epoch} over now: the other member is ${verdict}`,
  skipped: ({ frameNo, kind, source, seq }) => `frame ${frameNo}: ${kind} ${seq} of '${source}'`,
  switchover: ({ outcome, epoch, tookMs }) => `${outcome}: reign ${epoch}, after ${time(tookMs)}`,
  reunion: ({ outcome, epoch }) => `this member ${outcome}, and has ended reign ${epoch}`,
  orphaned: ({ frameCount, lostCount, path }) => {
    const report = path === undefined ? 'there is no report' : `see ${path}`
    return `${frameCount} frames gave way, ${lostCount} inputs are lost: ${report}`
  },
  refused: ({ code, message, address }) => `${address}: ${message} (${code})`,
  fault: ({ error, frameNo, channel }) => {
    const frame = frameNo === undefined ? '' : `, frame ${frameNo}`
    return `${faultIn(error)}${frame}${channel === undefined ? '' : `, channel '${channel}'`}`
  },
  link: ({ up, address, reason }) => `${up ? 'up' : 'down'}, ${address}${because(reason)}`,
  unit: ({ place, reason }) => `${place}${because(reason)}`,
  arbiter: ({ isReachable, reason }) =>
    `${isReachable ? 'answers' : 'does not answer'}${because(reason)}`,
  resync: ({ member, reason, inARow, waitMs }) => {
    const wait = waitMs === 0 ? '' : `, and waits for ${time(waitMs)}`
    return `member ${member} has lost step (${reason}) and loads again, ${inARow} in a row${wait}`
  },
  operator: ({ what, to, by = 'somebody', count = 1, reason }) => {
    if (what === 'refused') {
      const many = count === 1 ? '' : `, the last of ${count}`
      return `${by} was turned away${many}${because(reason)}`
    }
    const whom = to === undefined ? '' : ` of member ${to}`
    return `${what}${whom} asked for by ${by}${because(reason)}`
  },
}

/** The longest name, so that what follows stands below each other. */
const width = Math.max(...Object.keys(sentences).map((name) => name.length))

export function eventText(entry: Entry): string {
  const { no: _, at, teller, type, ...told } = entry
  // A later version may tell what this one has no words for.
  const says = Object.hasOwn(sentences, type) ? sentences[type](told) : JSON.stringify(told)
  const ms = String(Math.floor(at) % 1_000).padStart(3, '0')
  return printable(`${dayAndTime(at)}.${ms}  ${teller}  ${type.padEnd(width)}  ${says}`)
}

function time(ms: unknown): string {
  return duration(Number(ms))
}

function because(reason: unknown): string {
  return reason === undefined ? '' : `: ${reason}`
}

function faultIn(error: unknown): string {
  const { message, code }: { message?: unknown; code?: unknown } =
    typeof error === 'object' && error !== null ? error : {}
  return `${message}${code === undefined ? '' : ` (${code})`}`
}

/* MERGED causes.ts:
 * Why a member has the role that it has, in words that fit behind 'since …:'.
 */

const causes: Readonly<Record<RoleCause, string>> = {
  opened: 'it was opened',
  'first-up': 'it was opened, and heard nobody',
  'draw-won': 'both were blank, and the draw chose it',
  'heard-primary': 'it heard the other one rule',
  paired: 'it holds the whole state',
  takeover: 'it took over, the other one having given the rule up',
  renounced: 'it was asked to give its place up',
  resync: 'it had lost step',
  switchover: 'switchover',
  'higher-epoch': 'it heard of a later reign',
  'peer-lost': 'the other one was lost',
  'deliver-stuck': 'its deliveries did not settle',
  closed: 'it was closed',
  invariant: 'a rule of the pair was found broken',
  suspect: 'it halted before the frame in which the other one hung',
  forced: 'an operator forced it',
  reunion: 'it met the other one, which had ruled too',
}

const verdicts: Readonly<Record<Verdict, string>> = {
  'process-gone': 'was gone',
  unreachable: 'was not heard any more',
  hung: 'hung',
}

/** A word that a later version has added is shown as it is. */
export function describeCause(cause: unknown, verdict: unknown): string {
  if (cause === 'takeover' && isKeyOf(verdicts, verdict)) {
    return `it took over, the other one ${verdicts[verdict]}`
  }
  return isKeyOf(causes, cause) ? causes[cause] : String(cause)
}

function isKeyOf<Words extends object>(words: Words, key: unknown): key is keyof Words {
  return typeof key === 'string' && Object.hasOwn(words, key)
}
