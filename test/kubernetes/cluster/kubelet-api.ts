/** The kubelet's side of `kubectl logs`, and of `kubectl exec` with the protocol v5.channel.k8s.io. */

import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:https'
import { WebSocketServer } from 'ws'
import { path } from './host.js'
import type { Pod } from './pod.js'

/** The first byte of a message. */
const channels = { stdin: 0, stdout: 1, stderr: 2, result: 3, close: 255 }

/** Resolves with the port. */
export async function serveKubeletApi(findPod: (name: string) => Pod): Promise<number> {
  const [cert, key] = ['api.crt', 'api.key'].map((name) => fs.readFileSync(path(name)))
  const podOf = ({ url }) => findPod(url.split('/')[3])
  const server = createServer({ cert, key }, (request, response) =>
    response.end(fs.readFileSync(podOf(request).log)),
  )
  new WebSocketServer({ server }).on('connection', (socket, request) => {
    const url = new URL(request.url, 'https://node')
    const child = podOf(request).container.exec(url.searchParams.getAll('command'))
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
