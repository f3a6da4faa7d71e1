/**
 * Describes events in English for the command line, the log and the status page.
 *
 * Events may come from a member of another release, so unknown types and values are shown as they
 * are. Descriptions contain text from users and peers, unescaped: pass them through `printable`
 * before writing them to a terminal or a log.
 */

import type {
  Mode,
  ReunionOutcome,
  RoleCause,
  SwitchoverOutcome,
  TakeoverEvent,
} from '../../api/events.js'
import type { Entry, LoggedEvent, OperatorAct } from '../event-log.js'
import { counted, day, duration, exactTime } from './format.js'

const causes: Readonly<Record<RoleCause, string>> = {
  opened: 'the member was opened',
  'first-up': 'no peer was found at startup',
  'draw-won': 'both members started empty, and this one won the draw',
  'heard-primary': 'the peer is primary',
  paired: 'the state transfer completed',
  takeover: 'takeover after the peer stepped down',
  renounced: 'the member was asked to step down',
  resync: 'the standby lost sync',
  switchover: 'switchover',
  'higher-epoch': 'a later epoch exists',
  'peer-lost': 'the peer was lost',
  'deliver-stuck': 'deliveries did not settle',
  'broker-lost': 'only its peer can use the broker',
  'disk-failed': 'its disk, or a second one that it needs, cannot be written',
  closed: 'the member was closed',
  invariant: 'an internal invariant was violated',
  suspect: 'halted before the frame in which the peer hung',
  forced: 'forced by an operator',
  reunion: 'the members have compared their states',
  recovered: 'it recovered the newest state from its disk',
}

/** Each completes "the peer ...". */
const verdicts: Readonly<Record<TakeoverEvent['verdict'], string>> = {
  'process-gone': 'exited',
  unreachable: 'became unreachable',
  hung: 'hung',
  renounced: 'stepped down',
}

const modes: Readonly<Record<Mode, string>> = {
  solo: 'running without a standby',
  paired: 'paired with a standby that can take over',
  waiting: 'holding back new outputs',
}

const switchoverOutcomes: Readonly<Record<SwitchoverOutcome, string>> = {
  done: 'completed',
  'not-possible': 'not possible, nothing was changed',
  timeout: 'rolled back, draining timed out',
  cancelled: 'cancelled',
  'standby-lost': 'rolled back, the standby was lost',
  refused: 'reverted, the peer stepped down or was lost',
  unknown: 'outcome unknown, the peer may or may not be primary',
  closed: 'interrupted, the member was closed',
}

const splitBrainOutcomes: Readonly<Record<ReunionOutcome, string>> = {
  'goes-on': 'stays primary',
  yields: 'steps down',
  halts: 'halts and waits for an operator',
}

type Descriptions = {
  readonly [Type in LoggedEvent['type']]: (event: Extract<LoggedEvent, { type: Type }>) => string
}

const descriptions: Descriptions = {
  role: ({ from, role, epoch, cause, verdict }) =>
    `changed from ${from} to ${role} in epoch ${epoch}: ${describeCause(cause, verdict)}`,
  mode: ({ mode, epoch }) => `${lookUp(modes, mode)} in epoch ${epoch}`,
  verdict: ({ verdict, silenceMs }) => {
    if (verdict === 'alive') return 'the peer is alive'
    const when = verdict === 'process-gone' ? 'within' : 'after'
    return `the peer ${lookUp(verdicts, verdict)}, detected ${when} ${duration(silenceMs)}`
  },
  takeover: describeTakeover,
  observed: ({ verdict, epoch }) =>
    `would have taken over from epoch ${epoch} now: the peer ${lookUp(verdicts, verdict)}`,
  skipped: ({ frameNo, kind, source, seq }) =>
    `skipped frame ${frameNo} (${kind} ${seq} of '${source}'), ` +
    'in which the former primary hung or crashed',
  switchover: ({ outcome, epoch, tookMs }) =>
    `switchover ${lookUp(switchoverOutcomes, outcome)} (${duration(tookMs)}, epoch ${epoch})`,
  reunion: ({ outcome, epoch }) =>
    `split brain ended epoch ${epoch}: this member ${lookUp(splitBrainOutcomes, outcome)}`,
  orphaned: ({ frameCount, listedCount, lostCount, path }) =>
    `discarded ${counted(frameCount, 'frame')} of a superseded state, ` +
    `${listedCount < frameCount ? `up to ${counted(lostCount + frameCount - listedCount, 'input')}` : counted(lostCount, 'input')} lost; ` +
    `${path === undefined ? 'no report' : `see ${path}`}`,
  refused: ({ code, message, address }) =>
    `${code === 'ERR_HOTPAIR_SETTING_OVERRIDDEN' ? '' : `refused ${address}: `}${message} (${code})`,
  fault: ({ error, frameNo, channel }) =>
    error.message +
    (error.code === undefined || isFirstWait(error) ? '' : ` (${error.code})`) +
    (frameNo === undefined ? '' : `, frame ${frameNo}`) +
    (channel === undefined ? '' : `, channel '${channel}'`),
  link: ({ up, address, reason }) =>
    withReason(`the data link to ${address} is ${up ? 'up' : 'down'}`, reason),
  unit: ({ place, reason }) =>
    withReason(`the ${place === 'process' ? 'unit' : 'server'} process sends heartbeats`, reason),
  arbiter: ({ isReachable, reason }) =>
    withReason(`the arbiter is ${isReachable ? 'reachable' : 'unreachable'}`, reason),
  resync: ({ member, reason, inARow, waitMs }) =>
    `member ${member} lost sync (${reason}, ${inARow} in a row) and starts a new state transfer` +
    (waitMs === 0 ? '' : ` in ${duration(waitMs)}`),
  operator: describeAction,
}

const typeWidth = Math.max(...Object.keys(descriptions).map((type) => type.length))

/**
 * The first member of every new pair waits for the second. Programs rely on that being a `fault`
 * event, and only the message tells it from a wait with stored data.
 */
function isFirstWait({ code, message }: { code?: string | undefined; message: string }): boolean {
  return code === 'ERR_HOTPAIR_STORAGE_WAITING' && message.includes('whether the pair is new')
}

/** One row of a listing: time, member, event type and description, in aligned columns. */
export function eventText(entry: Entry): string {
  const { at, teller } = entry
  const type =
    entry.type === 'fault' && isFirstWait(Object(entry['error'])) ? 'waiting' : entry.type
  const time = `${day(at)} ${exactTime(at)}`
  return `${time}  ${teller}  ${type.padEnd(typeWidth)}  ${describeEvent(entry)}`
}

/** What happened, from the point of view of the member that emitted the event. */
export function describeEvent(event: LoggedEvent | Entry): string {
  if (!Object.hasOwn(descriptions, event.type)) {
    const {
      no: _no,
      at: _at,
      teller: _teller,
      type: _type,
      ...fields
    }: Partial<Entry> = { ...event }
    return JSON.stringify(fields)
  }
  // The table pairs each type with its function, which the compiler cannot follow.
  const describe = descriptions[event.type] as (event: LoggedEvent | Entry) => string
  return describe(event)
}

/** Why a member has its role. */
export function describeCause(cause: unknown, verdict: unknown): string {
  return cause === 'takeover' && typeof verdict === 'string'
    ? `takeover after the peer ${lookUp(verdicts, verdict)}`
    : lookUp(causes, cause)
}

/**
 * Leads with the whole outage; `tookMs` alone starts only when the failure is confirmed. The moment
 * of an exit is unknown, so its detection counts from the last heartbeat and is an upper bound.
 */
function describeTakeover(event: TakeoverEvent): string {
  const { verdict, epoch, frameNo, tookMs, inDoubt, phases } = event
  const detectionMs = phases.detectMs + phases.confirmMs
  const [bound, detection] =
    verdict === 'process-gone'
      ? ['at most ', 'from its last heartbeat to the decision']
      : ['', 'to detect and confirm']
  return (
    `took over in ${bound}${duration(detectionMs + tookMs)} ` +
    `after the peer ${lookUp(verdicts, verdict)} ` +
    `(${duration(detectionMs)} ${detection}, ${duration(tookMs)} to resume); ` +
    `epoch ${epoch} follows frame ${frameNo}, ${counted(inDoubt.length, 'output')} in doubt`
  )
}

function describeAction(action: OperatorAct): string {
  const { what, to, by = 'an unknown client', count = 1, reason } = action
  if (what === 'refused') {
    const requests = count === 1 ? 'a request' : `${counted(count, 'request')}, the last`
    return withReason(`refused ${requests} from ${by}`, reason)
  }
  const request = what === 'force' ? `forced promotion of member ${to}` : what
  const which = action.filter ? ` ${JSON.stringify(action.filter)}` : ''
  return withReason(`${request}${which} requested by ${by}`, reason)
}

function withReason(text: string, reason: string | undefined): string {
  return reason ? `${text}: ${reason}` : text
}

function lookUp(table: Readonly<Record<string, string>>, value: unknown): string {
  const key = String(value)
  return (Object.hasOwn(table, key) ? table[key] : undefined) ?? key
}
