/**
 * Writes a member's events to the application's logger, one line each. The logger is called
 * synchronously, so it must not block on its disk.
 */

import type { PairEvent } from '../api/events.js'
import type { Member } from '../api/member.js'
import { printable } from '../util/printable.js'
import { type EventLog, eventTypes } from './event-log.js'
import { describeEvent } from './text/events.js'

/** A logger with pino's call signature: the fields first, then the message. */
export interface Logger {
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

/**
 * Logs a warning for each of `status().limits`, then every event of `member` until the returned
 * function is called.
 *
 * The level is `error` if something was lost or needs an operator, `warn` if the pair is or was
 * degraded, and `info` otherwise. The fields are `pair`, `member`, `event` and, for a fault, `err`.
 */
export function logTo<State>(member: Member<State>, logger: Logger): () => void {
  const { pair, member: self, limits } = member.status()
  for (const limit of limits) logger.warn({ pair, member: self }, limit)
  const write = (event: PairEvent) => {
    const fields = { pair, member: self, ...fieldsOf(event) }
    logger[levelOf(event)](fields, printable(describeEvent(event)))
  }
  for (const type of eventTypes) member.on(type, write)
  return () => {
    for (const type of eventTypes) member.off(type, write)
  }
}

/** Logs every operator action as a warning until `eventLog` is closed. */
export function logActions(
  eventLog: EventLog,
  member: Pick<Member<unknown>, 'status'>,
  logger: Logger,
): void {
  const { pair, member: self } = member.status()
  eventLog.followActions((action) => {
    const event = { type: 'operator', ...action } as const
    logger.warn({ pair, member: self, event }, printable(describeEvent(event)))
  })
}

function levelOf(event: PairEvent): keyof Logger {
  switch (event.type) {
    case 'role':
      return event.role === 'fenced' ? 'warn' : 'info'
    case 'mode':
      return event.mode === 'paired' ? 'info' : 'warn'
    case 'verdict':
      return event.verdict === 'alive' ? 'info' : 'warn'
    case 'switchover':
      return event.outcome === 'done' || event.outcome === 'cancelled' ? 'info' : 'warn'
    case 'link':
      return event.up ? 'info' : 'warn'
    case 'unit':
      return event.place === 'process' ? 'info' : 'warn'
    case 'arbiter':
      return event.isReachable ? 'info' : 'warn'
    case 'reunion':
      return event.outcome === 'halts' ? 'error' : 'warn'
    case 'orphaned':
      return event.lostCount > 0 ? 'error' : 'warn'
    case 'takeover':
    case 'observed':
    case 'refused':
    case 'resync':
      return 'warn'
    case 'skipped':
    case 'fault':
      return 'error'
  }
}

/** Moves a fault's error to `err`, where loggers look for it. */
function fieldsOf(event: PairEvent): object {
  if (event.type !== 'fault') return { event }
  const { error: err, ...rest } = event
  return { event: rest, err }
}
