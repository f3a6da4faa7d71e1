/** A service with tables whose outputs link random IDs. An output of a lost run breaks the chain. */

import { randomBytes } from 'node:crypto'
import { defineService, table } from 'hotpair/service'

export const service = defineService({
  tables: { ids: table<string, number>() },
  commands: {},
  onMessage({ ids }, { topic, data }, ctx) {
    if (topic.endsWith('/probe')) return
    const id = randomBytes(8).toString('hex')
    ctx.send(Buffer.from(`${ids.get(ids.size - 1) ?? 'start'} ${id} ${Buffer.from(data)}`))
    ids.set(ids.size, id)
  },
})

export const messageId = ({ data }) => data.toString() || undefined

/** The message of each output, or `broken` where it does not continue the one before. */
export function readChain(outputs: readonly string[]): string[] {
  const links = outputs.map((output) => output.split(' '))
  return links.map(([last, , text], at) =>
    last === (links[at - 1]?.[1] ?? 'start') ? text : 'broken',
  )
}
