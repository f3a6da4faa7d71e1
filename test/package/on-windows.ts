/** Runs inside node.exe, in the project of windows.test.ts. It prints what the commands have said. */

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, closeSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

const cli = 'node_modules/hotpair/dist/cli/main.js'

function start(...args) {
  const run = Object.assign(spawn(process.execPath, args), { text: '' })
  for (const stream of [run.stdout, run.stderr]) stream.on('data', (text) => (run.text += text))
  return run
}

async function until(run, text) {
  for (let left = 1_200; !run.text.includes(text); left--) {
    if (left === 0) throw new Error(`"${text}" is not in: ${run.text}`)
    await sleep(50)
  }
  return run.text
}

function hotpair(...args) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [cli, ...args], {
    timeout: 60_000,
  })
  return { status, text: `${stdout}${stderr}` }
}

const dev = start(cli, 'dev', 'seats.mjs', '--port', '0')
const [, address] = /http:\/\/(\S+)/.exec(await until(dev, 'started'))
for (const line of readFileSync('session.txt', 'utf8').split('\n')) {
  if (line.startsWith('> ')) dev.stdin.write(`${line.slice(2)}\n`)
  else await until(dev, line)
}

// As a virus scanner does.
const held = openSync('.hotpair/seats.mjs.state', 'r')
appendFileSync('seats.mjs', '\r\n')
await until(dev, 'the reload is repeated')
closeSync(held)
await until(dev, 'reloaded')

writeFileSync('client.mjs', readFileSync('client.mjs', 'utf8').replace('127.0.0.1:7500', address))
const client = start('client.mjs')
const seen = await until(client, '\n')
for (const run of [client, dev]) if (run.kill()) await once(run, 'exit')

const test = start('test.mjs')
const witness = { listen: '127.0.0.1:7600', folder: 'C:\\witness', pairs: { seats: {} } }
writeFileSync('witness.json', JSON.stringify(witness))
const report = {
  platform: process.platform,
  seen,
  simulated: await until(test, '\n'),
  init: hotpair('init', 'seats', '--folder', 'local'),
  check: hotpair('check', 'local/a.jsonc', 'local/b.jsonc'),
  run: hotpair('run', 'seats.mjs', '--config', 'local/a.jsonc'),
  witness: hotpair('witness', '--config', 'witness.json'),
  rebuild: hotpair('rebuild'),
}
process.stdout.write(JSON.stringify(report))
