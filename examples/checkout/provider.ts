/**
 * A payment provider on loopback: `provider.js [PORT] [DELAY_MS]`. It charges once per idempotency key,
 * declines the card "declined", and fails every fifth request after charging. GET lists the charges.
 */
import { createServer, type IncomingMessage } from 'node:http'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

const [port = 7600, delayMs = 2_000] = process.argv.slice(2).map(Number)
const charges = new Map<string, { id: string; card: string; receipt: string; requests: number }>()
let requests = 0

async function answer(request: IncomingMessage): Promise<[status: number, body: string]> {
  if (request.method === 'GET') return [200, JSON.stringify([...charges.values()])]
  const key = String(request.headers['idempotency-key'])
  const { id, card } = Object(await json(request))
  const charge = charges.get(key) ?? {
    id,
    card,
    receipt: `receipt-${charges.size + 1}`,
    requests: 0,
  }
  charges.set(key, charge)
  console.log(`order ${JSON.stringify(id)}: request ${++charge.requests} with key ${key}`)
  await sleep(delayMs)
  if (++requests % 5 === 0) return [503, 'try again']
  return card === 'declined' ? [402, 'declined'] : [200, charge.receipt]
}

createServer((request, response) => {
  answer(request).then(
    ([status, body]) => response.writeHead(status).end(body),
    () => response.writeHead(400).end(),
  )
}).listen(port, '127.0.0.1', () => console.log(`listening on 127.0.0.1:${port}`))
