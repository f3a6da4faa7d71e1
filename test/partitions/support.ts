/** A deployment and its servers, all of which end with the test. */

import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { Site } from '../../benchmarks/partitions/site.js'
import { startNats } from '../../examples/brokers/servers.js'
import { eventually } from '../support/timing.js'

export async function openSite(t, program, settings) {
  const site = await Site.create(new URL(`./programs/${program}.js`, import.meta.url), settings)
  t.teardown(() => site.close())
  return site
}

/** The brokers map `site.key.KEY` to the input subject of the key's partition among `count`. */
export async function openNats(t, nodes, count) {
  const mapping = `"site.key.*": "site.in.{{partition(${count},1)}}.{{wildcard(1)}}"`
  const brokers = await startNats(nodes, `mappings { ${mapping} }`)
  const servers = brokers.map(({ address }) => address)
  const connection = await connect({ servers, maxReconnectAttempts: -1, reconnectTimeWait: 100 })
  t.teardown(async () => {
    await connection.close()
    await Promise.all(brokers.map((broker) => broker.close()))
  })
  const manager = await jetstreamManager(connection, { checkAPI: false, timeout: 2_000 })
  return { brokers, servers, connection, manager, client: manager.jetstream() }
}

/** Repeats `attempt` until it returns a truthy value, as through a leader election. */
export const persist = (what, attempt) =>
  eventually(attempt, what, { retryErrors: true, timeoutMs: 90_000 })

/** Every message of `stream` as text, once it has at least `count`. */
export async function readStream({ manager, client }, stream, count) {
  const { state } = await persist(`${stream} has ${count} messages`, async () => {
    const info = await manager.streams.info(stream)
    return info.state.messages >= count && info
  })
  const texts = []
  for await (const message of await (await client.consumers.get(stream)).consume()) {
    if (texts.push(message.string()) === state.messages) break
  }
  return texts
}
