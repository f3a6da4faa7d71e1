/** The floor for HTTP: a `node:http` server that ignores each request and sends a constant. */

import { createServer } from 'node:http'
import { serve } from '../support/serve.js'

const server = createServer((_request, response) => response.end('{"result":1}\n'))

serve({
  listen: (port: number) => new Promise<void>((done) => server.listen(port, '127.0.0.1', done)),
})
