/**
 * `npm run example -- mqtt` or `nats`: starts a broker and both members of that example on loopback,
 * sends inputs, and kills the primary halfway. It exits with 0 if every output arrives once.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../demo/ports.js'
import { until } from '../demo/until.js'
import { mqttTraffic, natsTraffic, type Traffic } from './traffic.js'

const examples: Readonly<Record<string, () => Promise<Traffic>>> = {
  mqtt: mqttTraffic,
  nats: natsTraffic,
}

async function run(traffic: Traffic, members: Map<string, ChildProcess>): Promise<boolean> {
  const port = await freePorts(4, [])
  const args = [traffic.broker, `127.0.0.1:${port}`, `127.0.0.1:${port + 2}`]
  const program = fileURLToPath(new URL(`../${traffic.program}.js`, import.meta.url))
  const roles = new Map<string, string>()
  for (const id of ['a', 'b']) {
    const child = spawn(process.execPath, [program, id, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    members.set(id, child)
    createInterface(child.stdout).on('line', (line) => {
      console.log(line)
      roles.set(line.slice(`${id} is `.length), id)
    })
  }
  await until(() => roles.has('primary') && roles.has('standby'), 'the pair')
  await traffic.ready()
  for (let index = 0; index < traffic.inputs; index += 1) {
    await traffic.send(index)
    if (index !== traffic.inputs / 2) continue
    console.log(`killing ${roles.get('primary')}`)
    members.get(roles.get('primary') ?? '')?.kill('SIGKILL')
  }
  const { expected, received } = traffic
  await until(() => received.length >= expected.length, 'the outputs')
  const isEqual = received.join('\n') === expected.join('\n')
  const verdict = isEqual ? 'equal' : 'DIFFER FROM'
  console.log(`${received.length} outputs ${verdict} those of one uninterrupted process`)
  return isEqual
}

const name = process.argv[2] ?? ''
const start = Object.hasOwn(examples, name) ? examples[name] : undefined
if (start === undefined) {
  console.error('usage: npm run example -- mqtt|nats')
  process.exit(2)
}
const members = new Map<string, ChildProcess>()
process.on('exit', () => {
  for (const child of members.values()) child.kill('SIGKILL')
})
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))
const traffic = await start()
try {
  process.exitCode = (await run(traffic, members)) ? 0 : 1
} finally {
  for (const child of members.values()) child.kill('SIGKILL')
  await traffic.close()
}
process.exit()
