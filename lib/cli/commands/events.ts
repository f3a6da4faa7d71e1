/** `hotpair events`: lists or follows the members' event logs, one event per line. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { OperatorClient } from '../../operator/client.js'
import type { Entry } from '../../operator/event-log.js'
import { eventText } from '../../operator/text/events.js'
import { counted } from '../../operator/text/format.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import { exitOnClosedOutput, print, printError, printJson } from '../output.js'
import {
  createClients,
  describeFailure,
  isAuthError,
  queryFlags,
  queryUsage,
  reportUnreachable,
  unreachableExitCode,
} from '../query.js'

const usage = `usage: hotpair events [URL [URL]] [OPTION...]

List the events of one or both members, ordered by time. Each member keeps its own newest 1,000
events until it restarts.

options:
${queryUsage}
  --follow           Print new events as they occur; reconnect and report gaps after a disconnect
  --after N          Skip events up to number N, the "no" field of --json (default: 0)
  --json             Print each event as a line of JSON

examples:
  hotpair events control-a control-b
  hotpair events --follow --json | jq .type

exit codes:
  0  the events were listed
  2  invalid arguments
  3  no member is reachable`

const reconnectMs = 500

/** The part of a client that `follow` uses, so that tests can replace it. */
export type EventClient = Pick<OperatorClient, 'url' | 'follow' | 'memberStatus'>

interface FollowOptions {
  /** The number of the last event already seen. */
  readonly after: number
  readonly show: (entry: Entry) => void
  /** Reports disconnects, restarts and missed events. */
  readonly notice: (message: string) => void
}

/** With `--follow`, runs until the process is ended or a member rejects the token. */
export async function eventsCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  exitOnClosedOutput()
  const { clients, after, isFollowing, isJson } = options
  const show = (entry: Entry) => (isJson ? printJson(entry) : print(eventText(entry)))
  if (isFollowing) {
    try {
      await Promise.all(clients.map((each) => follow(each, { after, show, notice: printError })))
    } catch (error) {
      printError(describeFailure(error))
      // The stream of the second member would keep the process alive.
      process.exit(unreachableExitCode)
    }
    return
  }
  const replies = await Promise.allSettled(clients.map((client) => client.events(after)))
  const logs = replies.flatMap((reply) => (reply.status === 'fulfilled' ? [reply.value] : []))
  const failures = replies.flatMap((reply) =>
    reply.status === 'rejected' ? [describeFailure(reply.reason)] : [],
  )
  if (logs.length === 0) return reportUnreachable(failures)
  for (const entry of logs.flat().sort((one, other) => one.at - other.at)) show(entry)
  failures.forEach(printError)
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    follow: { type: 'boolean', default: false },
    after: { type: 'string' },
  })
  if (values.help) return 'help'
  const bounds = { default: 0, min: 0, max: Number.MAX_SAFE_INTEGER }
  const after = integerFlag('--after', values.after, bounds)
  const clients = createClients(values, positionals, process.env)
  return { clients, after, isFollowing: values.follow, isJson: values.json }
}

/**
 * Streams one member's events across disconnects and restarts. A restart resets the event numbers.
 * Never resolves; rejects if the member rejects the token.
 */
export async function follow(client: EventClient, options: FollowOptions): Promise<never> {
  const { show, notice } = options
  let { after } = options
  let lastIncarnation: string | undefined
  let isDisconnected = false
  for (;;) {
    try {
      const stream = await client.follow(after)
      // Queried after the stream is open: either both reach one incarnation, or the stream ends.
      const { incarnation, member, lastEvent } = await client.memberStatus()
      const hasRestarted =
        lastIncarnation !== undefined && (lastIncarnation !== incarnation || lastEvent < after)
      lastIncarnation = incarnation
      if (hasRestarted) {
        notice(`member ${member} restarted; its last events before the restart may be missing`)
        stream.close()
        after = 0
        continue
      }
      if (isDisconnected) notice(`reconnected to member ${member}`)
      isDisconnected = false
      for await (const entry of stream) {
        const gap = entry.no - after - 1
        if (gap > 0 && after > 0) notice(`missed ${counted(gap, 'event')} of member ${member}`)
        after = entry.no
        show(entry)
      }
      notice(`${client.url.host} closed the connection; retrying`)
    } catch (error) {
      if (isAuthError(error)) throw error
      if (!isDisconnected) notice(`${describeFailure(error)}; retrying`)
    }
    isDisconnected = true
    await sleep(reconnectMs)
  }
}
