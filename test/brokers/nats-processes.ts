/** Members in processes of their own, for the NATS tests. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { eventually, soon } from '../member/support.js'
import { StoredPair } from '../process/stored-app.js'
import { ids, Site } from './nats-site.js'

const pathOf = (name) => fileURLToPath(new URL(name, import.meta.url))

export async function processesOf(t, settings = {}) {
  const site = await Site.create(t)
  const common = { nats: site.natsOptions, warmup: false }
  const pair = await StoredPair.create(t, 'interval', { ...common, ...settings })
  pair.program = pathOf('./nats-app.js')
  const roleOf = (id) => pair.running[id].out.match(/(?<="role":")\w+/g)?.at(-1)
  const withRole = (role) => ids.find((id) => roleOf(id) === role)
  /** Resolves with the primary, once the members are paired and have published new outputs. */
  const work = async () => {
    await eventually(() => withRole('primary') && withRole('standby'), 'the members are paired')
    await site.untilStored(site.sent.length + 20)
    return withRole('primary')
  }
  for (const id of ids) pair.start(id)
  return { site, pair, work, roleOf }
}

export function assertNoConflict(t, pair) {
  t.notMatch(JSON.stringify(pair.lines.fault), /ERR_HOTPAIR_(OUTPUT|INPUTS_LOST|SEQ_REUSED)/)
}

export function startClosing(t, site) {
  const settings = JSON.stringify({ ports: site.ports, nats: site.natsOptions })
  const child = spawn(process.execPath, [pathOf('./nats-closing.js'), settings], {
    stdio: ['pipe', 'inherit', 'inherit'],
  })
  t.teardown(() => child.kill('SIGKILL'))
  return child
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
