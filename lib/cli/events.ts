/**
 * `hotpair events`: what has happened, a line each, and what happens.
 */

import type { OperatorClient } from '../operator/client.js'
import type { Entry } from '../operator/event-log.js'
import { askFlags, askUsage, clientsOf } from './asked.js'
import { eventText } from './event-text.js'
import { flagsIn, helpFlag, wholeNumber } from './flags.js'
import { follow } from './follow.js'
import { nobodyAnswers, unanswered, whyNot } from './look.js'
import { print, printError } from './output.js'
import { endWithReader } from './reader.js'
import { callOrRefuse } from './refuse.js'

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
