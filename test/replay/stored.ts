/** Support for replays of stored logs: versions of a service, and a real pair that logs its calls. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { loadAppModule } from '#lib/service/app-module.js'
import { portsOfPair } from '../member/support.js'
import { openClient, openServer } from '../service/support.js'
import { eventually, soon } from '../support/timing.js'

const source = `export const service = {
  init: () => ({ count: 0 }),
  commands: {
    add(state, amount, ctx) {
      state.count += amount
      ctx.publish('sums', state.count)
      ctx.send(Buffer.from('count ' + state.count))
      return state.count
    },
    echo: (_, text) => text,
  },
  queries: { count: (state) => state.count },
  deliver() {},
}
`

let versions = 0

/** Writes the module of the service, with each of `changes` replaced. */
export function versionOf(root: string, changes: Readonly<Record<string, string>> = {}): string {
  const path = join(root, `version-${++versions}.mjs`)
  const replace = (text: string, [from, to]: [string, string]) => text.replace(from, to)
  writeFileSync(path, Object.entries(changes).reduce(replace, source))
  return path
}

/** Resolves once the folders `a` and `b` hold four commands and two queries. The pair keeps running. */
export async function runPair(t: Test, root: string) {
  const { service } = await loadAppModule(versionOf(root))
  const ports = await portsOfPair()
  const servers = await Promise.all(
    ['a', 'b'].map((member) => {
      return openServer(t, service, [member, ports], { storage: { folder: join(root, member) } })
    }),
  )
  await soon(Promise.all(servers.map(({ member }) => member.until('paired'))), 'both are paired')
  const client = await openClient(t, servers)
  await Promise.all([1, 2, 3].map((amount) => client.call('add', amount)))
  await client.call('echo', `${'x'.repeat(500)}\x9b`)
  await client.query('count')
  // Digests are written with their frame or in the next write, so one more write must follow.
  for (const isLast of [false, true]) {
    const frameNo = Math.max(...servers.map(({ member }) => member.status().counts.whole))
    const isStored = ({ member }) => member.status().storage.durableFrameNo >= frameNo
    await eventually(() => servers.every(isStored), 'the frames are on both disks')
    if (!isLast) await client.query('count')
  }
  return { servers, client }
}
