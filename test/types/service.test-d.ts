/** The types of a service reach its clients. Compiling this file is the test; it is never run. */

import { connect } from 'hotpair/client'
import { defineService, openService, type ServiceOptions, validated } from 'hotpair/service'
import { simulateService } from 'hotpair/testing'
import { z } from 'zod'

const seats = defineService({
  init: () => new Map<string, string>(),
  commands: {
    book(state, { seat, name }: { seat: string; name: string }, ctx) {
      if (state.has(seat)) return { booked: false }
      state.set(seat, name)
      ctx.publish('booked', seat)
      return { booked: true }
    },
    clear: (state) => state.clear(),
    free: validated(z.object({ seat: z.string().default('1A') }), (state, { seat }, ctx) => {
      ctx.clearTimer(seat)
      return state.delete(seat)
    }),
  },
  queries: {
    count: (state) => state.size,
    // @ts-expect-error a query cannot publish.
    loud: (_state, _args: undefined, ctx) => ctx.publish,
  },
  onTimer: (state, { name }) => void state.delete(name),
})

export async function typed(options: ServiceOptions): Promise<unknown> {
  const client = await connect<typeof seats>({ endpoints: [] })
  const result: { booked: boolean } = await client.call('book', { seat: '4A', name: 'x' })
  const count: number = await client.query('count')
  const isFreed: boolean = await client.call('free', {}, { idempotencyKey: 'k' })
  await client.call('clear')
  // @ts-expect-error there is no such command.
  await client.call('count')
  // @ts-expect-error an argument is missing.
  await client.call('book', { seat: '4A' })
  // @ts-expect-error the arguments are required.
  await client.call('book')
  // @ts-expect-error the schema's input has a string.
  await client.call('free', { seat: 1 })
  // @ts-expect-error the result is a number.
  const wrong: string = await client.query('count')
  // @ts-expect-error a query has no key.
  await client.query('count', undefined, { idempotencyKey: 'k' })

  const server = await openService(seats, options)
  const own: number = await server.query('count')
  const name: string | undefined = server.member.read((state) => state.get('4A'))
  const simulated: { booked: boolean } = await (await simulateService(seats)).call('book', {
    seat: '4A',
    name: 'x',
  })
  const untyped: unknown = await (await connect({ endpoints: [] })).call('any', 1)
  return [result, count, isFreed, wrong, own, name, simulated, untyped]
}

export const withoutQueries = defineService({
  init: () => ({ count: 0 }),
  commands: { add: (state) => ++state.count },
})
