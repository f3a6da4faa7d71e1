/** The types of `classes` and of `atomic` as a function. Compiling this file is the test. */

import { connect } from 'hotpair/client'
import { defineService, event, table } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'

declare class Money {
  private constructor()
  static of(cents: bigint): Money
  cents(): bigint
}
declare class Account {
  balance: Money
  children: Account[]
  owner?: { toJSON(): string }
  close(): void
}

const bank = defineService({
  strict: true,
  classes: {
    Account,
    Money: { type: Money, encode: (money) => money.cents(), decode: (cents) => Money.of(cents) },
  },
  init: () => new Map<string, Account>(),
  events: { paid: event<Money>() },
  effects: { quote: { run: () => Money.of(1n) } },
  commands: {
    open: (_state, _id: string) => new Account(),
    pay: (_state, cents: bigint, ctx) => ctx.publish('paid', Money.of(cents)),
    quote: (_state, _args: undefined, ctx) => ctx.start('quote'),
  },
  queries: { all: (state) => state },
})

const client = await connect<typeof bank>({ endpoints: [] })
const account = await client.call('open', 'a')
account.balance satisfies bigint
account.owner satisfies string | undefined
account.children[0]?.balance satisfies bigint | undefined
// @ts-expect-error a client gets no methods.
account.close()
// @ts-expect-error the arguments keep their type.
await client.call('open', 1)
await (client.call('quote') satisfies Promise<bigint>)
for await (const paid of client.subscribe('paid')) paid satisfies bigint
const pair = await simulateService(bank)
await (pair.query('all') satisfies Promise<Map<string, { balance: bigint }>>)
bank.commands.open(new Map(), 'a').close()
defineService({ ...bank, version: '2' })

const plain = { init: () => ({}), commands: {} }
defineService({ ...plain, classes: { Money: { type: Money, encode: String, decode: Money.of } } })
// @ts-expect-error `decode` must return an instance.
defineService({ ...plain, classes: { Money: { type: Money, encode: String, decode: String } } })
// @ts-expect-error `decode` is missing.
defineService({ ...plain, classes: { Money: { type: Money, encode: String } } })
// @ts-expect-error rows are plain data.
defineService({ tables: { rows: table() }, commands: {}, classes: { Account } })

declare const open: (image?: Uint8Array) => { transaction(run: () => void): () => void }
defineService({
  init: () => open(),
  snapshot: () => new Uint8Array(),
  restore: open,
  atomic: (db, run) => db.transaction(run)(),
  commands: {},
})
