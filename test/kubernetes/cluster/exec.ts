/** The kubelet's side of `kubectl exec`: the WebSocket protocol v5.channel.k8s.io. */

import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:https'
import { WebSocketServer } from 'ws'
import type { Container } from './container.js'
import { path } from './host.js'

/** The first byte of a message. */
const channels = { stdin: 0, stdout: 1, stderr: 2, result: 3, close: 255 }

/** Resolves with the port. */
export async function serveExec(containerOf: (pod: string) => Container): Promise<number> {
  const [cert, key] = ['api.crt', 'api.key'].map((name) => fs.readFileSync(path(name)))
  const server = createServer({ cert, key })
  new WebSocketServer({ server }).on('connection', (socket, request) => {
    const url = new URL(request.url, 'https://node')
    const [, , , pod] = url.pathname.split('/')
    const child = containerOf(pod).exec(url.searchParams.getAll('command'))
    const send = (channel: number, data: Buffer) =>
      socket.send(Buffer.concat([Buffer.of(channel), data]))
    for (const name of ['stdout', 'stderr'])
      child[name].on('data', (data) => send(channels[name], data))
    socket.on('message', (message) => {
      if (message[0] === channels.stdin) child.stdin.write(message.subarray(1))
      if (message[0] === channels.close) child.stdin.end()
    })
    child.on('close', (code) => {
      const causes = [{ reason: 'ExitCode', message: String(code ?? 137) }]
      const failure = { status: 'Failure', reason: 'NonZeroExitCode', details: { causes } }
      send(
        channels.result,
        Buffer.from(JSON.stringify(code === 0 ? { status: 'Success' } : failure)),
      )
      socket.close(1000)
    })
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  return server.address().port
}
