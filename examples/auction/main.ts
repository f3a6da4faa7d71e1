/** `npm run auction`: serves the page, runs both members, and kills or swaps them on request. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { createInterface } from 'node:readline'

const port = Number(process.argv[2] ?? 7700)
// This file runs in build-dev/examples/auction.
const root = new URL('../../../', import.meta.url)
const files: Record<string, [file: string, type: string]> = {
  '/': ['examples/auction/page/index.html', 'text/html'],
  '/page.css': ['examples/auction/page/page.css', 'text/css'],
  '/page.js': ['build-dev/examples/auction/page/page.js', 'text/javascript'],
}

// Any web server or bundler would do. The page imports hotpair/web from the package's dist folder.
const site = createServer(({ url = '' }, response) => {
  const isModule = /^\/dist\/[\w/-]+\.js$/.test(url)
  const [file, type] = isModule ? [`.${url}`, 'text/javascript'] : (files[url] ?? [])
  if (file === undefined) return void response.writeHead(404).end()
  readFile(new URL(file, root)).then(
    (body) => response.writeHead(200, { 'content-type': type }).end(body),
    () => response.writeHead(404).end(),
  )
})
await once(site.listen(port, '127.0.0.1'), 'listening')

let primary: ChildProcess | undefined

function start(name: 'a' | 'b'): void {
  const child = fork(new URL('member.js', import.meta.url), [name, String(port)])
  console.log(`${name} starts as process ${child.pid}`)
  child.on('message', () => {
    primary = child
  })
  child.on('exit', (code) => {
    if (code) process.exit(code)
    console.log(`${name} is down`)
    setTimeout(start, 1_000, name)
  })
}

console.log(`Open http://127.0.0.1:${port} in two windows, and bid.
Enter k to kill the primary, or s to switch over. Ctrl-C stops everything.\n`)
start('a')
start('b')
for await (const line of createInterface(process.stdin)) {
  if (!primary?.connected) console.log('there is no primary yet')
  else if (line === 'k') primary.kill('SIGKILL')
  else if (line === 's') primary.send('switchover')
  else console.log('enter k or s')
}
