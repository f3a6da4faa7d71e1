/** Requests and servers for the tests of a service's HTTP handler. */

import { once } from 'node:events'
import { createServer, request } from 'node:http'

export async function ask(address, line, body, headers = {}) {
  const [method, path] = line.split(' ')
  const sent = request(`http://${address}`, { method, path, headers, agent: false })
  const [response] = await once(sent.end(body), 'response')
  sent.on('error', () => {})
  const text = Buffer.concat(await response.toArray()).toString()
  const isJson = /json$/.test(response.headers['content-type'])
  return { status: response.statusCode, ...(isJson ? JSON.parse(text) : { text }) }
}

export async function serve(t, handler) {
  const server = createServer(handler).listen(0, '127.0.0.1')
  t.teardown(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `127.0.0.1:${server.address().port}`
}
