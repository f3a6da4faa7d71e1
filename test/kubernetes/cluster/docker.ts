/** Puts a `docker` on the path that hands its arguments to this process. */

import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { path } from './host.js'
import { buildImage, findImage } from './image.js'

/** `compose` gets the arguments that follow that word. */
export async function installDocker(compose?: (args: string[]) => Promise<void>): Promise<void> {
  async function run([command, ...args]: string[]): Promise<void> {
    if (command === 'build') return buildImage(args[args.indexOf('-t') + 1])
    if (command === 'compose') return compose(args)
    if (command !== 'push' || !findImage(args[0])) throw new Error('unsupported command or image')
  }
  const server = createServer((request, response) => {
    text(request)
      .then((line) => run(line.split(' ')))
      .then(
        () => response.end(),
        (error) => response.writeHead(500).end(error.stack),
      )
  })
  await once(server.listen(path('docker.sock')).unref(), 'listening')
  const script = `#!/bin/sh
    exec curl -sS --fail-with-body --unix-socket ${path('docker.sock')} -d "$*" http://docker/ >&2`
  fs.mkdirSync(path('bin'))
  fs.writeFileSync(path('bin/docker'), script, { mode: 0o755 })
}
