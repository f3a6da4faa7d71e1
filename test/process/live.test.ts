// suite: full
/** Live queries of both clients on real processes, with TLS, a witness and storage. */

import { readFileSync } from 'node:fs'
import { connect } from 'hotpair/client'
import { connect as connectWeb } from 'hotpair/web'
import t from 'tap'
import { selfSigned } from '../peer/authority.js'
import { collect } from '../service/live-support.js'
import { ids, ProcessPair } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

const token = 'fake-token-for-tests-only'
const sourceOf = (kind: string, factor: number) => `
import { counterOf, kinds } from '${new URL('../service/live-support.js', import.meta.url)}'
export default counterOf(kinds.${kind}, {
  count: ({ rows }) => ${factor} * (rows.get('count')?.n ?? 0),
  endless() { for (;;); },
})`

for (const kind of ['strict', 'tables']) {
  t.test(
    `${kind}: a kill, a cold start, a deployment and a hang`,
    { timeout: 120_000 },
    async (t) => {
      const pair = await ProcessPair.create(t, '', {
        folder: 'record',
        storage: { sync: 'always' },
        operator: { token },
      })
      const tls = selfSigned(pair.folder, ['127.0.0.1'])
      pair.settings.service = { token, tls, behindTlsProxy: true }
      pair.module = pair.write('first.mjs', sourceOf(kind, 1))
      await pair.startWitness()
      await pair.startBoth()
      const client = await connect({
        endpoints: Object.values(pair.listen),
        token,
        tls: { ca: readFileSync(tls.cert) },
      })
      // Each web client stays with one member, whatever its role.
      const pages = ids.map((id) => connectWeb({ endpoints: [`http://${pair.http[id]}`], token }))
      const clients = [client, ...(await Promise.all(pages))]
      t.teardown(() => Promise.all(clients.map((each) => each.close())))
      const lists = clients.map((each) => collect(each.live('count')))
      const allShow = (value) =>
        eventually(() => lists, `all show ${value}`, {
          accept: () => lists.every((seen) => seen.at(-1) === value),
        })
      const add = async () => allShow(await client.call('add'))
      await allShow(0)

      const killed = (await pair.roles()).primary
      await pair.kill(killed)
      pair.start(killed)
      await add()
      await pair.untilReady(killed)
      await pair.kill()
      await pair.startBoth()
      await add()

      const { primary, standby } = await pair.roles()
      pair.module = pair.write('second.mjs', sourceOf(kind, 10))
      await pair.restart(standby)
      await add()
      await add()
      await pair.restart(primary)
      await allShow(40)

      await t.rejects(client.live('endless').next(), { code: 'ERR_HOTPAIR_SUSPECT' })
      await client.call('add')
      await allShow(50)
      t.strictSame(lists, Array(3).fill([0, 1, 2, 3, 4, 40, 50]))
    },
  )
}
