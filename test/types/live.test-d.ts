/** `live` has the names, arguments and results of `query`, in every kind of client. */

import { connect, connectPartitions, type LiveCaller } from 'hotpair/client'
import { defineService, openService, type ServiceOptions, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { connect as connectWeb } from 'hotpair/web'

const shop = defineService({
  strict: true,
  init: () => ({ items: ['a'] }),
  commands: { add: ({ items }, item: string) => items.push(item) },
  queries: {
    count: ({ items }) => items.length,
    first: ({ items }, count: number) => items.slice(0, count),
  },
})
declare const options: ServiceOptions

const client = await connect<typeof shop>({ endpoints: [] })
const server = await openService(shop, options)
void ([
  server,
  await connectWeb<typeof shop>({ endpoints: [] }),
  (await connectPartitions<typeof shop>({ layout: '' })).for('key'),
  (await simulateService(shop)).connect(),
] satisfies LiveCaller<typeof shop>[])

const stock = defineService({
  tables: { items: table<string>() },
  commands: {},
  queries: { count: ({ items }) => items.size },
})
void ((await connect<typeof stock>({ endpoints: [] })) satisfies LiveCaller<typeof stock>)
void (await connect({ endpoints: [] })).live('untyped')

void (client.live('count') satisfies AsyncIterable<number>)
void (server.live('first', 1, { caller: 'ann' }) satisfies AsyncIterable<string[]>)
// @ts-expect-error The result is a number.
void (client.live('count') satisfies AsyncIterable<string>)
// @ts-expect-error It is a command.
client.live('add', 'b')
// @ts-expect-error The argument is missing.
client.live('first')
// @ts-expect-error Only a member names a caller.
client.live('first', 1, { caller: 'ann' })
