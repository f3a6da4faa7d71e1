/**
 * `hotpair events`: what has happened, a line each, and what happens.
 */

import type { OperatorClient } from '../../operator/client.js'
import type { Entry } from '../../operator/event-log.js'
import { eventText } from '../../operator/text/events.js'
import { counted } from '../../operator/text/format.js'
import { systemClock } from '../../runtime/clock.js'
import { millis } from '../../util/branded.js'
import { callOrRefuse, flagsIn, helpFlag, wholeNumber } from '../args.js'
import { endWithReader, print, printError } from '../output.js'
import {
  askFlags,
  askUsage,
  clientsOf,
  needsToken,
  nobodyAnswers,
  unanswered,
  whyNot,
} from '../query.js'

const usage = `usage: hotpair events [URL [URL]] [--follow] [--after N] [--json] [--token-file FILE]

Each member tells its own events, and keeps the newest 1,000 since it was started.

${askUsage}
  --follow           goes on with each event as it comes, until it is ended; through broken
                     connections, and says what was missed
  --after N          only what came after the event of that number ("no" in --json); default: 0
  --json             a line of JSON each

examples:
  hotpair events control-a control-b           what both have told, in the order of their clocks
  hotpair events --follow --json | jq .type    for a program

exit codes: 0 they were shown, 2 the call is wrong, 3 no member answers`

interface Call {
  readonly clients: readonly OperatorClient[]
  readonly after: number
  readonly isFollowing: boolean
  readonly isJson: boolean
}

/** Resolves when all were shown; with `--follow` never, but it ends where a token is refused. */
export async function eventsCommand(args: readonly string[]): Promise<void> {
  const call = callOrRefuse(() => callOf(args), usage)
  if (call === 'help') return console.log(usage)
  endWithReader()
  const { clients, after, isFollowing, isJson } = call
  const show = (entry: Entry) => print(isJson ? JSON.stringify(entry) : eventText(entry))
  if (isFollowing) {
    try {
      return void (await Promise.all(
        clients.map((client) => follow(client, { after, show, tell: printError })),
      ))
    } catch (error) {
      printError(whyNot(error))
      // The other one is still being followed.
      process.exit(unanswered)
    }
  }
  const answers = await Promise.allSettled(clients.map((client) => client.events(after)))
  const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? [answer.value] : []))
  const failures = answers.flatMap((answer) =>
    answer.status === 'rejected' ? [whyNot(answer.reason)] : [],
  )
  for (const entry of found.flat().sort((one, other) => one.at - other.at)) show(entry)
  if (found.length > 0) return failures.forEach(printError)
  console.error(nobodyAnswers(failures))
  process.exitCode = unanswered
}

function callOf(args: readonly string[]): Call | 'help' {
  const options = {
    ...askFlags,
    follow: { type: 'boolean', default: false },
    after: { type: 'string' },
    ...helpFlag,
  } as const
  const { values, positionals } = flagsIn({ args: [...args], options, allowPositionals: true })
  if (values.help) return 'help'
  const bounds = { usual: 0, least: 0, most: Number.MAX_SAFE_INTEGER }
  const after = wholeNumber('--after', values.after, bounds)
  const clients = clientsOf(values, positionals, process.env)
  return { clients, after, isFollowing: values.follow, isJson: values.json }
}

/* MERGED follow.ts:
 * Follows the events of one member for as long as somebody wants to see them: through broken
 * connections, and through new starts of the member, whose events then count anew.
 */

/** From a broken connection to the next try. */
const againMs = millis(500)

/** What is asked of a member. */
export type Followed = Pick<OperatorClient, 'url' | 'follow' | 'memberStatus'>

interface Following {
  /** The number of the last event that was seen. */
  readonly after: number
  readonly show: (entry: Entry) => void
  /** What the reader must know beside the events. */
  readonly tell: (says: string) => void
}

/** Never resolves; rejects where the member wants another token. */
export async function follow(client: Followed, following: Following): Promise<never> {
  const { show, tell } = following
  let { after } = following
  let known: string | undefined
  let trouble: string | undefined
  for (;;) {
    try {
      const stream = await client.follow(after)
      // Asked when the stream stands: so it is the same start of the member, or the stream ends.
      const { incarnation, member, lastEvent } = await client.memberStatus()
      const isAnew = known !== undefined && (known !== incarnation || lastEvent < after)
      known = incarnation
      if (isAnew) {
        tell(`member ${member} was started anew; the last events before that may be missing`)
        stream.close()
        after = 0
        continue
      }
      if (trouble !== undefined) tell(`member ${member} answers again`)
      trouble = undefined
      for await (const entry of stream) {
        const missed = entry.no - after - 1
        if (missed > 0 && after > 0) tell(`${counted(missed, 'event')} of member ${member} missed`)
        after = entry.no
        show(entry)
      }
      trouble = `${client.url.host} has ended the connection`
      tell(`${trouble}; it is tried again`)
    } catch (error) {
      if (needsToken(error)) throw error
      const why = whyNot(error)
      if (trouble === undefined) tell(`${why}; it is tried again`)
      trouble = why
    }
    await new Promise<void>((resolve) => systemClock.setTimer(againMs, resolve))
  }
}
