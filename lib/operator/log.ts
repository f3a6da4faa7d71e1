/**
 * The events of a member as lines of the application's own log: any logger that is called like
 * pino's.
 *
 * Each event is one line, with a level by which a person may be woken: `error` where something was
 * lost or will not mend by itself, `warn` where the pair is less than whole or was, `info` for the
 * rest. Before them stands what this member cannot promise as it is configured. The logger is
 * called at once, so it must not wait for its disk.
 */

import type { PairEvent, PairEvents } from '../api/events.js'
import type { Member } from '../api/member.js'
import { printable } from '../util/printable.js'
import type { EventLog, OperatorAct } from './event-log.js'

/** What is needed of a logger: pino, and whatever is called like it. */
export interface Logger {
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

type Name = PairEvent['type']
type Line = readonly [level: keyof Logger, message: string]
type Lines = { readonly [Of in Name]: (event: PairEvents[Of]) => Line }

/** The compiler sees to it that no event is missing. */
const lines: Lines = {
  role: ({ role, from, cause }) => [
    role === 'fenced' ? 'warn' : 'info',
    `this member is ${role}, after ${from}: ${cause}`,
  ],
  mode: ({ mode }) => {
    if (mode === 'paired') return ['info', 'the standby is in sync and may take over']
    return ['warn', mode === 'solo' ? 'this member rules alone' : 'this member rules and waits']
  },
  verdict: ({ verdict, silenceMs }) =>
    verdict === 'alive'
      ? ['info', 'the other member is alive']
      : ['warn', `the other member is ${verdict}, after ${Math.round(silenceMs)} ms`],
  takeover: ({ verdict, tookMs, inDoubt }) => [
    'warn',
    `took over within ${Math.round(tookMs)} ms (${verdict}), ${inDoubt.length} outputs in doubt`,
  ],
  observed: ({ verdict }) => [
    'warn',
    `a takeover would have happened now: the other member is ${verdict}`,
  ],
  skipped: ({ frameNo }) => [
    'error',
    `frame ${frameNo} was left out: the former primary hung in it`,
  ],
  switchover: ({ outcome, tookMs }) => [
    outcome === 'done' || outcome === 'cancelled' ? 'info' : 'warn',
    `a switchover has ended after ${Math.round(tookMs)} ms: ${outcome}`,
  ],
  reunion: ({ outcome }) => [
    outcome === 'halts' ? 'error' : 'warn',
    `both members had ruled apart; this one ${outcome}`,
  ],
  orphaned: ({ frameCount, lostCount }) => [
    lostCount > 0 ? 'error' : 'warn',
    `${frameCount} frames went with the former state of this member, ${lostCount} of them are lost`,
  ],
  refused: ({ message }) => ['warn', message],
  fault: ({ error }) => ['error', error.message],
  link: ({ up, address, reason }) =>
    up
      ? ['info', `the data link to ${address} is up`]
      : ['warn', `the data link to ${address} is down: ${reason}`],
  unit: ({ place, reason }) => [
    place === 'process' ? 'info' : 'warn',
    `the beats are sent by ${place === 'process' ? 'the unit' : 'the server'}: ${reason}`,
  ],
  arbiter: ({ isReachable, reason }) =>
    isReachable ? ['info', 'the arbiter answers'] : ['warn', `the arbiter is away: ${reason}`],
  resync: ({ member, reason }) => ['warn', `member ${member} has lost step and loads: ${reason}`],
}

/**
 * Writes each event of `member` to `logger` as one line, until what is returned is called. First
 * comes a warning for each of `status().limits`.
 *
 * The fields are `pair`, `member`, `event` with its payload, and for a fault `err`.
 */
export function logTo<State>(member: Member<State>, logger: Logger): () => void {
  const { pair, member: self, limits } = member.status()
  for (const limit of limits) logger.warn({ pair, member: self }, limit)
  const ends = Object.keys(lines)
    .filter(isName)
    .map((name) => follow(member, name, logger))
  return () => {
    for (const end of ends) end()
  }
}

const actions: Readonly<Record<OperatorAct['what'], string>> = {
  switchover: 'asks for a switchover',
  force: 'forces a member to rule',
  refused: 'was turned away',
}

/** Writes whatever operators do to `logger` as one line, for as long as `chronicle` is open. */
export function logActs(
  eventLog: EventLog,
  member: Pick<Member<unknown>, 'status'>,
  logger: Logger,
): void {
  const { pair, member: self } = member.status()
  eventLog.followActs((act) => {
    const { what, by = 'somebody', count = 1, reason } = act
    const many = count === 1 ? '' : `, the last of ${count}`
    const says = `${by} ${actions[what]}${many}${reason === undefined ? '' : `: ${reason}`}`
    logger.warn({ pair, member: self, event: { type: 'operator', ...act } }, printable(says))
  })
}

function follow<Of extends Name>(
  member: Pick<Member<unknown>, 'status' | 'on' | 'off'>,
  name: Of,
  logger: Logger,
): () => void {
  const { pair, member: self } = member.status()
  const write = (event: PairEvents[Of]) => {
    const [level, message] = lines[name](event)
    logger[level]({ pair, member: self, ...fieldsOf(event) }, printable(message))
  }
  member.on(name, write)
  return () => void member.off(name, write)
}

/** An error stands apart, where loggers look for it. */
function fieldsOf(event: PairEvent): object {
  if (event.type !== 'fault') return { event }
  const { error: err, ...rest } = event
  return { event: rest, err }
}

function isName(name: string): name is Name {
  return Object.hasOwn(lines, name)
}
