/**
 * Following a member through broken connections and a new start: nothing is shown twice, and what
 * was missed is said.
 */

import t from 'tap'
import { type Followed, follow } from '#lib/cli/commands/events.js'
import type { EntryStream } from '#lib/operator/client.js'
import type { Entry } from '#lib/operator/event-log.js'
import { eventually } from '../../member/support.js'
import { night, primary } from '../statuses.js'

/** A member at one moment: what it streams, or why it does not answer. */
type Moment = Error | { readonly incarnation: string; readonly numbers: readonly number[] }

function entryOf(no: number): Entry {
  return { no, teller: 'a', at: night, type: 'mode' }
}

/** Streams what each moment has, and never answers after the last. */
function clientOf(moments: Moment[], asked: number[]): Followed {
  let now: Exclude<Moment, Error> | undefined
  return {
    url: new URL('http://control-a:7480'),
    async follow(after): Promise<EntryStream> {
      asked.push(after)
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

t.test('it goes on where it was, and says what is missing', async (t) => {
  const asked: number[] = []
  const shown: number[] = []
  const told: string[] = []
  const again = { incarnation: 'two', numbers: [1, 2] }
  const client = clientOf(
    [
      { incarnation: 'one', numbers: [1, 2, 3] },
      new Error('nobody listens there'),
      { incarnation: 'one', numbers: [1, 2, 3, 7] },
      again,
      again,
    ],
    asked,
  )
  const show = ({ no }: Entry) => shown.push(no)
  void follow(client, { after: 0, show, tell: (says) => told.push(says) })
  await eventually(() => asked.length === 6, 'all moments are over')
  t.same(asked, [0, 3, 3, 7, 0, 2])
  t.same(shown, [1, 2, 3, 7, 1, 2])
  const ended = 'control-a:7480 has ended the connection; it is tried again'
  t.same(told, [
    ended,
    'member a answers again',
    '3 events of member a missed',
    ended,
    'member a was started anew; the last events before that may be missing',
    'member a answers again',
    ended,
  ])
})
