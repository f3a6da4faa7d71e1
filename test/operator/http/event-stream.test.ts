// suite: integration
/**
 * The event stream under backpressure: a slow reader gets every retained entry, and a stalled one
 * costs little memory and is disconnected.
 */

import { EventEmitter, once } from 'node:events'
import { createServer, get, type IncomingMessage, type ServerResponse } from 'node:http'
import t, { type Test } from 'tap'
import { EventLog, maxEntries } from '#lib/operator/event-log.js'
import { streamEvents } from '#lib/operator/http/streams.js'
import { millis } from '#lib/util/branded.js'
import { HandClock } from '../../peer/hand-clock.js'
import { eventually, soon } from '../../support/timing.js'

/** More than the system holds for a connection on loopback, if each entry has so much. */
const long = 'x'.repeat(20_000)

function eventLogOf(count: number): EventLog {
  // The event log needs only an emitter.
  const member = new EventEmitter() as unknown as ConstructorParameters<typeof EventLog>[0]
  const eventLog = new EventLog(member, 'a')
  for (let no = 1; no <= count; no += 1) append(eventLog)
  return eventLog
}

function append(eventLog: EventLog): void {
  eventLog.recordAction({ at: 0, what: 'switchover', by: undefined, reason: long })
}

interface Streamed {
  readonly response: ServerResponse
  readonly heard: IncomingMessage
  readonly clock: HandClock
}

async function streamed(t: Test, eventLog: EventLog, after = 0): Promise<Streamed> {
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
      streamEvents(response, eventLog, after, clock)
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

t.test('retained entries arrive, followed by new ones', async (t) => {
  const eventLog = eventLogOf(maxEntries - 1)
  const { heard, response } = await streamed(t, eventLog)
  t.ok(response.writableLength < 1_048_576, `${response.writableLength} bytes wait`)
  append(eventLog)
  const numbers = await soon(numbersUntil(maxEntries, heard), 'the newest event')
  t.same(numbers, upTo(maxEntries))
})

t.test('a stalled client is disconnected and costs little memory', async (t) => {
  const eventLog = eventLogOf(maxEntries)
  const { response, clock } = await streamed(t, eventLog)
  let maxBytes = 0
  await eventually(() => {
    maxBytes = Math.max(maxBytes, response.writableLength)
    return response.writableNeedDrain
  }, 'the connection is full')
  // The system takes some more, for as long as it has room.
  await eventually(() => {
    clock.move(millis(15_000))
    return response.destroyed
  }, 'the connection is ended')
  t.ok(maxBytes < 1_048_576, `${maxBytes} bytes waited`)
  t.same(clock.delays, [], 'and no timer is left')
})

t.test('an up-to-date client stays connected', async (t) => {
  const eventLog = eventLogOf(1)
  const { heard, response, clock } = await streamed(t, eventLog, 1)
  for (let minute = 0; minute < 60; minute += 1) clock.move(millis(60_000))
  t.notOk(response.destroyed)
  append(eventLog)
  t.same(await soon(numbersUntil(2, heard), 'the next event'), [2])
})

t.test('an entry number from an earlier incarnation holds nothing back', async (t) => {
  const eventLog = eventLogOf(1)
  const { heard } = await streamed(t, eventLog, 700)
  append(eventLog)
  t.same(await soon(numbersUntil(2, heard), 'the next event'), [2])
})
