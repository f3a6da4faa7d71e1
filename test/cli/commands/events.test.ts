/** Following a member across disconnects and a restart: no duplicates, and gaps are reported. */

import t from 'tap'
import { type EventClient, follow } from '#lib/cli/commands/events.js'
import type { EntryStream } from '#lib/operator/client.js'
import type { Entry } from '#lib/operator/event-log.js'
import { eventually } from '../../support/timing.js'
import { night, primary } from '../statuses.js'

/** A member at one moment: what it streams, or why it does not answer. */
type Moment = Error | { readonly incarnation: string; readonly numbers: readonly number[] }

function entryOf(no: number): Entry {
  return { no, teller: 'a', at: night, type: 'mode' }
}

/** Streams what each moment has, and never answers after the last. */
function clientOf(moments: Moment[], requested: number[]): EventClient {
  let now: Exclude<Moment, Error> | undefined
  return {
    url: new URL('http://control-a:7480'),
    async follow(after): Promise<EntryStream> {
      requested.push(after)
      const moment = moments.shift() ?? (await new Promise<never>(() => {}))
      if (moment instanceof Error) throw moment
      now = moment
      const { numbers } = moment
      return {
        close: () => {},
        async *[Symbol.asyncIterator]() {
          for (const no of numbers) if (no > after) yield entryOf(no)
        },
      }
    },
    async memberStatus() {
      const { incarnation = '', numbers = [] } = now ?? {}
      return { ...primary, incarnation, lastEvent: numbers.at(-1) ?? 0 }
    },
  }
}

t.test('the command resumes after the last event and reports gaps', async (t) => {
  const requested: number[] = []
  const shown: number[] = []
  const notices: string[] = []
  const again = { incarnation: 'two', numbers: [1, 2] }
  const client = clientOf(
    [
      { incarnation: 'one', numbers: [1, 2, 3] },
      new Error('connection refused'),
      { incarnation: 'one', numbers: [1, 2, 3, 7] },
      again,
      again,
    ],
    requested,
  )
  const show = ({ no }: Entry) => shown.push(no)
  void follow(client, { after: 0, show, notice: (message) => notices.push(message) })
  await eventually(() => requested.length === 6, 'all moments are over')
  t.same(requested, [0, 3, 3, 7, 0, 2])
  t.same(shown, [1, 2, 3, 7, 1, 2])
  const ended = 'control-a:7480 closed the connection; retrying'
  t.same(notices, [
    ended,
    'reconnected to member a',
    'missed 3 events of member a',
    ended,
    'member a restarted; its last events before the restart may be missing',
    'reconnected to member a',
    ended,
  ])
})
