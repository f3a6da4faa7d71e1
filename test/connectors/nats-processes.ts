/** Members in processes of their own, for the NATS tests. */

import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { ProcessPair } from '../support/process-pair.js'
import { startProgram } from '../support/processes.js'
import { soon } from '../support/timing.js'
import { ids, Site } from './nats-site.js'

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url))

export async function processesOf(t, settings = {}, program = './nats-app.js') {
  const site = await Site.create(t)
  const common = { nats: site.natsOptions, storage: { sync: 'interval', compactBytes: 1_048_576 } }
  const pair = await ProcessPair.create(t, pathOf(program), { ...common, ...settings })
  /** Resolves with the primary, once the members are paired and have published new outputs. */
  const work = async () => {
    const { primary } = await pair.untilPaired()
    await site.untilStored(site.sent.length + 20)
    return primary
  }
  for (const id of ids) pair.start(id)
  return { site, pair, work }
}

export function assertNoConflict(t, pair) {
  t.notMatch(JSON.stringify(pair.lines('fault')), /ERR_HOTPAIR_(OUTPUT|INPUTS_LOST|SEQ_REUSED)/)
}

export function startClosing(t, site) {
  const settings = JSON.stringify({ ports: site.ports, nats: site.natsOptions })
  return startProgram(t, pathOf('./nats-closing.js'), [settings]).child
}

export async function assertExit(t, child) {
  child.stdin.end()
  t.strictSame(await soon(once(child, 'exit'), 'the process exits'), [0, null])
}

/** Closes a member that has published an output, after the broker has got `signal`. */
export async function assertCleanExit(t, signal) {
  const site = await Site.create(t)
  await site.send(1)
  const child = startClosing(t, site)
  await site.untilStored(1)
  if (signal) process.kill(site.broker.pid, signal)
  await assertExit(t, child)
}
