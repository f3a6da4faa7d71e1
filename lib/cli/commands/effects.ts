/** `hotpair effects`: lists, retries and cancels the pending effects of a service. */

import {
  type EffectAction,
  type EffectChangeAnswer,
  type EffectList,
  effectStates,
} from '../../api/effects.js'
import { ConfigError, isPairError } from '../../api/errors.js'
import { OperatorError } from '../../operator/client.js'
import { listBounds, parseEffectChange, parseEffectFilter } from '../../operator/http/effects.js'
import { count, counted, dayAndTime } from '../../operator/text/format.js'
import { printableData } from '../../util/printable.js'
import { closestMatch, integerFlag, parseFlags, parseOrExit } from '../args.js'
import { alignColumns, exitOnClosedOutput, print, printError, printJson } from '../output.js'
import {
  createClients,
  describeFailure,
  queryFlags,
  queryPair,
  queryUsage,
  reportUnreachable,
} from '../query.js'

const usage = `usage: hotpair effects [list] [OPTION...]
       hotpair effects retry|cancel [KEY] [OPTION...]

List the pending effects of a service. 'retry' runs those that are parked, held or waiting for their
next attempt. 'cancel' ends them: their done() gets ERR_HOTPAIR_EFFECT_CANCELLED. It does not undo
what an attempt has already done.

options:
${queryUsage}
  --key KEY          Only the effect with this key
  --name NAME        Only effects of this name
  --caller CALLER    Only effects that this caller has started
  --state STATE      Only effects in this state:
                     ${effectStates.join(', ')}
  --all              Retry or cancel without any of these filters
  --reason TEXT      Record TEXT in the event log and give it to done(), up to 200 characters
  --limit N          List at most N effects (default: 100)
  --json             Print the result as one line of JSON

examples:
  hotpair effects --state parked
  hotpair effects retry invoice-1042
  hotpair effects cancel --name webhook --caller acme --reason "the endpoint is gone"

exit codes:
  0  the effects were listed, or at least one was retried or cancelled
  1  none was changed, or the request failed
  2  invalid arguments
  3  no member is reachable`

const actions = ['list', 'retry', 'cancel'] as const

const texts = {
  retry: { done: 'retried', rule: 'only a parked, held or retrying effect can be retried' },
  cancel: {
    done: 'cancelled',
    rule: "the rest had a result already, or the primary's code lacks them",
  },
} as const

export async function effectsCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  exitOnClosedOutput()
  const { action, selection, limit, isJson } = options
  const { failures, clients } = await queryPair(options.clients)
  const [client] = clients.values()
  if (client === undefined) return reportUnreachable(failures)
  try {
    if (action === 'list') {
      const list = await client.effects({ ...selection, limit })
      return isJson ? printJson(list) : printList(printableData(list))
    }
    const answer = await client.changeEffects(action, selection)
    if (answer.changed === 0) process.exitCode = 1
    if (isJson) printJson(answer)
    else print(describeChange(action, answer))
  } catch (error) {
    const isOlder = error instanceof OperatorError && error.status === 404
    const message = describeFailure(error) + (isOlder ? '; the primary needs hotpair 0.4.0' : '')
    if (isJson) printJson({ code: isPairError(error) ? error.code : undefined, message })
    else printError(message)
    process.exitCode = 1
  }
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    ...queryFlags,
    key: { type: 'string' },
    name: { type: 'string' },
    caller: { type: 'string' },
    state: { type: 'string' },
    all: { type: 'boolean' },
    reason: { type: 'string' },
    limit: { type: 'string' },
  })
  if (values.help) return 'help'
  const [word = 'list', ...keys] = positionals
  const action = actions.find((each) => each === word)
  if (action === undefined) {
    const match = closestMatch(word, actions)
    const hint = match ? `did you mean ${match}?` : 'give an address with --url'
    throw new ConfigError('arguments', `unknown action '${word}'; ${hint}`)
  }
  if (values.key !== undefined) keys.push(values.key)
  if (keys.length > 1) throw new ConfigError('--key', 'give one key at a time')
  const unused = action === 'list' ? 'reason' : 'limit'
  if (values[unused] !== undefined)
    throw new ConfigError(`--${unused}`, `--${unused} does not apply to '${action}'`)
  const parse = action === 'list' ? parseEffectFilter : parseEffectChange
  return {
    action,
    selection: parse({ ...values, key: keys[0] }, '--'),
    limit: integerFlag('--limit', values.limit, listBounds),
    isJson: values.json,
    clients: createClients(values, [], process.env),
  }
}

function printList({ count: total, effects }: EffectList): void {
  if (total === 0) return print('no pending effects found')
  const rows = effects.map(({ key, name, caller = '-', state, at, attempts, error = '' }) => [
    key,
    name,
    caller,
    state,
    dayAndTime(at),
    String(attempts),
    error,
  ])
  const head = ['KEY', 'EFFECT', 'CALLER', 'STATE', 'STARTED', 'ATTEMPTS', 'ERROR']
  for (const line of alignColumns([head, ...rows])) print(line)
  if (total > rows.length) print(`and ${count(total - rows.length)} more; use a filter or --limit`)
}

function describeChange(action: EffectAction, { matched, changed }: EffectChangeAnswer): string {
  const { done, rule } = texts[action]
  if (matched === 0) return 'no pending effect matches'
  if (changed === matched) return `${done} ${counted(changed, 'effect')}`
  return `${done} ${count(changed)} of ${counted(matched, 'effect')}; ${rule}`
}
