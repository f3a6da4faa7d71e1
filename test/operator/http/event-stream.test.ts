/**
 * Events over a connection that takes them more slowly than they are told: whoever reads gets all
 * that is kept, however much it is, and whoever does not read costs little and is let go.
 */

import { EventEmitter, once } from 'node:events'
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http'
import t, { type Test } from 'tap'
import { EventLog, maxEntries } from '#lib/operator/event-log.js'
import { streamEvents } from '#lib/operator/http/routes.js'
import { millis } from '#lib/util/branded.js'
import { eventually, soon } from '../../member/support.js'
import { HandClock } from '../../peer/hand-clock.js'

/** More than the system holds for a connection on loopback, if each entry has so much. */
const long = 'x'.repeat(20_000)

function chronicleOf(count: number): EventLog {
  // Only what the chronicle asks of a member: that it tells.
  const member = new EventEmitter() as unknown as ConstructorParameters<typeof EventLog>[0]
  const chronicle = new EventLog(member, 'a')
  for (let no = 1; no <= count; no += 1) tell(chronicle)
  return chronicle
}

function tell(chronicle: EventLog): void {
  chronicle.recordAction({ at: 0, what: 'switchover', by: undefined, reason: long })
}

interface Streamed {
  readonly response: ServerResponse
  readonly heard: IncomingMessage
  readonly clock: HandClock
}

async function streamed(t: Test, chronicle: EventLog, after = 0): Promise<Streamed> {
  const clock = new HandClock()
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  await once(server, 'listening')
  const address = server.address()
  const port = typeof address === 'object' ? address?.port : undefined
  return new Promise((resolve, reject) => {
    server.once('request', (_, response) => {
      streamEvents(response, chronicle, after, clock)
      request.once('response', (heard) => {
        heard.on('error', () => {})
        resolve({ response, heard, clock })
      })
    })
    const request = get({ host: '127.0.0.1', port }).once('error', reject)
  })
}

/** The numbers of the events that come, until that of `last` has. */
async function numbersUntil(last: number, heard: IncomingMessage): Promise<number[]> {
  const numbers: number[] = []
  let rest = ''
  for await (const piece of heard.setEncoding('latin1')) {
    const lines = `${rest}${piece}`.split('\n')
    rest = lines.pop() ?? ''
    for (const line of lines) if (line.startsWith('id: ')) numbers.push(Number(line.slice(4)))
    if (numbers.at(-1) === last) break
  }
  return numbers
}

const upTo = (last: number) => Array.from({ length: last }, (_, index) => index + 1)

t.test('all that is kept comes, and what is told meanwhile', async (t) => {
  const chronicle = chronicleOf(maxEntries - 1)
  const { heard, response } = await streamed(t, chronicle)
  t.ok(response.writableLength < 1_048_576, `${response.writableLength} bytes wait`)
  tell(chronicle)
  const numbers = await soon(numbersUntil(maxEntries, heard), 'the newest event')
  t.same(numbers, upTo(maxEntries))
})

t.test('who reads nothing is let go, and has cost little', async (t) => {
  const chronicle = chronicleOf(maxEntries)
  const { response, clock } = await streamed(t, chronicle)
  let most = 0
  await eventually(() => {
    most = Math.max(most, response.writableLength)
    return response.writableNeedDrain
  }, 'the connection is full')
  // The system takes some more, for as long as it has room.
  await eventually(() => {
    clock.move(millis(15_000))
    return response.destroyed
  }, 'the connection is ended')
  t.ok(most < 1_048_576, `${most} bytes waited`)
  t.same(clock.delays, [], 'and no timer is left')
})

t.test('who is up to date is kept for as long as it likes', async (t) => {
  const chronicle = chronicleOf(1)
  const { heard, response, clock } = await streamed(t, chronicle, 1)
  for (let minute = 0; minute < 60; minute += 1) clock.move(millis(60_000))
  t.notOk(response.destroyed)
  tell(chronicle)
  t.same(await soon(numbersUntil(2, heard), 'the next event'), [2])
})

t.test('a number of an earlier start of the member holds nothing back', async (t) => {
  const chronicle = chronicleOf(1)
  const { heard } = await streamed(t, chronicle, 700)
  tell(chronicle)
  t.same(await soon(numbersUntil(2, heard), 'the next event'), [2])
})
