/**
 * A backend for examples/haproxy. Once a client is connected, it fails one health check, and
 * answers the client two checks later.
 */

import { createServer, type ServerResponse } from 'node:http'

let client: ServerResponse | undefined
let checks = 0

createServer((_, response) => {
  client = response
  checks = 0
}).listen(7000)

createServer((_, response) => {
  if (client !== undefined) checks += 1
  if (checks === 3) response.destroy()
  else response.end()
  if (checks === 5) client?.end('still connected')
}).listen(7480)
