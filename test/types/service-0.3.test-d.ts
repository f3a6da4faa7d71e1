/** Patterns that compile against release 0.3.0. Compiling this file is the test. */

import { type Client, connect, type connectPartitions, type PartitionsClient } from 'hotpair/client'
import {
  type Command,
  type Declarations,
  defineService,
  effect,
  event,
  openService,
  type Query,
  type Service,
  type ServiceOptions,
  type ServiceServer,
  validated,
} from 'hotpair/service'
import { type SimulatedService, simulateService } from 'hotpair/testing'
import type { connect as connectWeb } from 'hotpair/web'
import { z } from 'zod'
import { is } from './is.js'

type State = { count: number }
type None = Record<never, never>
declare const options: ServiceOptions
const init = (): State => ({ count: 0 })

const counter = defineService({
  init() {
    return { count: 0 }
  },
  events: { added: event<number>() },
  commands: { add: (state: State, by: number) => state.count + by },
  snapshot: (state) => state.count,
  restore: (count: number) => ({ count }),
  migrate: (old: { total: number }, from) => ({ count: old.total + from.length }),
  onTimer(state) {
    state.count = this.init().count
  },
})
is<State>()(counter.init())
is<State>()(defineService(counter).init())
is<AsyncIterableIterator<number>>()(
  (await openService(defineService(counter), options)).subscribe('added'),
)
defineService({
  init,
  commands: { add: validated(z.number(), (state) => is<State>()(state)) },
  queries: { get: validated(z.number(), (state) => is<State>()(state)) },
  effects: { ping: effect({ run: () => 1, done: (state) => is<State>()(state) }) },
})
await simulateService(
  defineService({
    init,
    commands: {},
    effects: { ping: effect({ run() {}, done: (state) => state.count }) },
  }),
)
defineService({
  init: () => ({ list: [] }),
  commands: { add: (state: { list: string[] }, _args) => state.list.push('') },
})
  .init()
  .list.push('')
const isOn = (state: { mode: 'on' | 'off' }) => state.mode === 'on'
is<{ mode: 'on' | 'off' }>()(
  defineService({ init: (): never => process.exit(), commands: { isOn } }).init(),
)
defineService({
  ...defineService({
    init,
    errors: { NO: {} },
    commands: { no: (_state, _args: 1, ctx) => ctx.error('NO') },
    effects: { ping: { run() {}, done: (state) => state.count } },
  }),
  version: '2',
})
void ((rest: Omit<Parameters<typeof defineService>[0], 'init'>) => defineService({ ...rest, init }))
defineService(JSON.parse('')).init()
defineService({} as never).init()
void (await openService(JSON.parse(''), options)).member

// Explicit type arguments, and types taken from the functions

defineService<State, { add: Command<State> }>({ init, commands: { add: (state) => state.count } })
await openService<State, typeof counter.commands>(counter, options)
const pair: SimulatedService<State, typeof counter.commands, None> = await simulateService<
  State,
  typeof counter.commands
>(counter)
pair.install<State>('a', { service: counter })
pair.install('a', { service: { init, commands: { get: (state) => state.count } } })
void ((service: Parameters<typeof defineService>[0]) => [
  service.init(),
  service.migrate?.(1, ''),
  defineService(service).init(),
  openService(service, options),
])
void ((more: Partial<Parameters<typeof defineService>[0]>) =>
  defineService({ init, commands: {}, ...more }))
void ((service: ReturnType<typeof defineService>) => [service.init(), simulateService(service)])
void ((service: Parameters<typeof openService>[0]) => [service.init(), simulateService(service)])
void (<
  Any,
  Commands extends Record<string, Command<Any>>,
  Queries extends Record<string, Query<Any>>,
  Of extends Declarations,
>(
  service: Service<Any, Commands, Queries, Of>,
): [Promise<ServiceServer<Any, Commands, Queries, Of>>, Promise<Any | undefined>] => [
  openService(service, options),
  simulateService(service).then((each) => each.state('a')),
])
void (<Any>(first: () => Any): Any =>
  defineService({ init: first, commands: { get: (state): Any => state }, migrate: first }).init())
export const annotated: Service<{ mode: 'on' | 'off' }, None, None> = defineService({
  init: () => ({ mode: 'on' }),
  commands: {},
})

// A test double in place of what a function returns

type Counter = typeof counter
type Returned<Open extends (...args: never) => unknown> = Awaited<ReturnType<Open>>
declare const double: Client<Counter>
void (double satisfies Returned<typeof connect<Counter>> & Returned<typeof connectWeb<Counter>>)
void ((untyped: Client): Returned<typeof connect> => untyped)
void ((parts: PartitionsClient<Counter>): Returned<typeof connectPartitions<Counter>> => parts)
void (async (untyped: Client) => [await connect({ endpoints: [] })].push(untyped))
void (async <Of extends Counter>(any: Client<Of>) =>
  [await connect<Of>({ endpoints: [] })].push(any))
const server = await openService(counter, options)
void ((other: Omit<typeof server, 'live'>) => [server].push(other))
void [(await simulateService(counter)).connect()].push(double)

// Without `defineService`

const plain = await simulateService({
  init,
  commands: {
    get: (state) => state.count,
    add: validated(z.number(), (state, by) => state.count + by),
  },
  onTimer: (state) => is<State>()(state),
  migrate: (_old, from) => ({ count: from.length }),
})
is<number>()(await plain.call('get'))

// The line of each mistake

// @ts-expect-error There is no state.
defineService({
  commands: {},
})
defineService({
  init,
  commands: {},
  // @ts-expect-error There is no such option.
  querys: {},
})
defineService({
  init,
  commands: {
    // @ts-expect-error A command is a function.
    add: 1,
  },
  // @ts-expect-error It must return the state.
  migrate() {},
  limits: {
    // @ts-expect-error This limit is for tables.
    rowBytes: 1,
  },
})
await openService(counter, {
  ...options,
  // @ts-expect-error The address is a string.
  listen: true,
})
