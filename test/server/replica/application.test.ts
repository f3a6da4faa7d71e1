/** Running `process`: whatever it does wrong is a fault of that frame only. */

import t from 'tap'
import type { App, Frame, ProcessContext } from '#lib/api/options.js'
import { Application, maxChannelNameLength } from '#lib/server/replica/application.js'
import type { LoggedFrame } from '#lib/server/replica/frame-log.js'
import { Timers } from '#lib/server/replica/timers.js'
import { Arena } from '#lib/util/arena.js'
import { historyId } from '#lib/util/branded.js'

const history = historyId('0123456789abcdef0123456789abcdef')
const frame: LoggedFrame = {
  frameNo: 7,
  stamp: 1_234,
  kind: 'input',
  source: '',
  seq: 0,
  data: Uint8Array.of(1),
}

interface Sum {
  total: number
}

function running(process: (state: Sum, frame: Frame, ctx: ProcessContext) => unknown) {
  const app: App<Sum> = {
    init: () => ({ total: 0 }),
    process: (state, frame, ctx) => process(state, frame, ctx) as undefined,
    deliver: () => {},
  }
  const application = new Application(app, {
    timers: new Timers(2),
    outputBytes: 100,
    arena: new Arena(),
  })
  application.begin(history, { total: 0 })
  return application
}

t.test('a frame changes the state and sends outputs, copied at once', (t) => {
  const buffer = Uint8Array.of(1, 2, 3)
  const application = running((state, { data }, ctx) => {
    state.total += data[0] ?? 0
    t.strictSame([ctx.frameNo, ctx.now], [7, 1_234])
    ctx.send(buffer)
    buffer[0] = 9
    ctx.send(Buffer.from('x'), { channel: 'alarm' })
  })
  const { outputs, fault } = application.apply(frame)
  t.equal(fault, undefined)
  t.strictSame(outputs, [
    { channel: 'default', data: Uint8Array.of(1, 2, 3) },
    { channel: 'alarm', data: Uint8Array.of(120) },
  ])
  t.strictSame(application.current, { state: { total: 1 } })
  t.end()
})

t.test('the program may change its input in place: what arrived stays as it was', (t) => {
  for (const size of [4, 100_000]) {
    const arrived = Buffer.alloc(size, 'buy!')
    const application = running((state, { data }) => {
      if (arrived.equals(data)) state.total += 1
      // Beyond its own bytes too, as a decoder does that takes `buffer` for them.
      new Uint8Array(data.buffer).fill(0)
    })
    const data = Buffer.from(arrived)
    for (const frameNo of [7, 8]) application.apply({ ...frame, frameNo, data })
    t.ok(arrived.equals(data), `${size} bytes`)
    t.strictSame(application.current, { state: { total: 2 } })
  }
  t.end()
})

t.test('the program may give its input to another thread, buffer and all', (t) => {
  const seen: number[][] = []
  const application = running((_state, { data }) => {
    seen.push([...data])
    structuredClone(data, { transfer: [data.buffer as ArrayBuffer] })
  })
  for (const bytes of [[], [], [1], [], [2]]) {
    t.equal(application.apply({ ...frame, data: Uint8Array.from(bytes) }).fault, undefined)
  }
  t.strictSame(seen, [[], [], [1], [], [2]])
  t.end()
})

t.test('an input looks alike on both members, whatever its sender has handed over', (t) => {
  const kinds: unknown[] = []
  const application = running((_state, { data }) => {
    kinds.push(data.constructor, data.byteOffset % 8)
  })
  const odd = new Uint8Array(Buffer.from('_buy!').buffer, 1, 3)
  for (const data of [Buffer.from('buy'), odd, odd]) application.apply({ ...frame, data })
  t.strictSame(kinds, [Uint8Array, 0, Uint8Array, 0, Uint8Array, 0])
  t.end()
})

t.test('randomness is alike in every run of a frame, and differs from frame to frame', (t) => {
  const numbers: (number | string)[] = []
  const application = running(
    (_state, _frame, ctx) => numbers.push(ctx.random(), ctx.uuid()) && undefined,
  )
  application.apply(frame)
  application.apply(frame)
  application.apply({ ...frame, frameNo: 8 })
  t.strictSame(numbers.slice(0, 2), numbers.slice(2, 4))
  t.not(numbers[4], numbers[0])
  t.end()
})

t.test('an exception drops the outputs and keeps the state changes', (t) => {
  const application = running((state, _frame, ctx) => {
    state.total = 5
    ctx.send(Uint8Array.of(1))
    throw new Error('out of range')
  })
  const { outputs, fault } = application.apply(frame)
  t.strictSame(outputs, [])
  t.match(fault, {
    code: 'ERR_HOTPAIR_PROCESS_THREW',
    message: 'process() of frame 7 threw: out of range',
    cause: { message: 'out of range' },
  })
  t.strictSame(application.current, { state: { total: 5 } })
  t.end()
})

t.test('a thrown value that is not an Error is reported', (t) => {
  const application = running(() => {
    throw 'a word'
  })
  t.equal(application.apply(frame).fault?.message, 'process() of frame 7 threw: a word')
  t.end()
})

t.test('a promise is refused, and its rejection harms nobody', async (t) => {
  const application = running(async (_state, _frame, ctx) => {
    ctx.send(Uint8Array.of(1))
    throw new Error('later')
  })
  const { outputs, fault } = application.apply(frame)
  t.strictSame(outputs, [])
  t.match(fault, { code: 'ERR_HOTPAIR_PROCESS_ASYNC' })
  await new Promise((resolve) => setImmediate(resolve))
})

t.test('values that only look like promises are none', (t) => {
  for (const value of [null, 1, Object.fromEntries([['then', 1]]), 'then']) {
    t.equal(running(() => value).apply(frame).fault, undefined)
  }
  t.end()
})

t.test('send is refused once the frame is over', (t) => {
  let kept: ProcessContext | undefined
  const application = running((_state, _frame, ctx) => {
    kept = ctx
  })
  application.apply(frame)
  t.throws(() => kept?.send(Uint8Array.of(1)), { code: 'ERR_HOTPAIR_SEND_OUTSIDE' })
  t.end()
})

const wrong: readonly [string, (ctx: ProcessContext) => void, RegExp][] = [
  ['what is no Uint8Array', (ctx) => ctx.send('text' as unknown as Uint8Array), /a Uint8Array/],
  ['what is too large', (ctx) => ctx.send(new Uint8Array(101)), /101 bytes.*limit of 100/],
  ['a channel without a name', (ctx) => ctx.send(new Uint8Array(1), { channel: '' }), /1 to 64/],
  [
    'a channel of too long a name',
    (ctx) => ctx.send(new Uint8Array(1), { channel: 'c'.repeat(maxChannelNameLength + 1) }),
    /1 to 64/,
  ],
  [
    'a channel that is no text',
    (ctx) => ctx.send(new Uint8Array(1), { channel: 7 as unknown as string }),
    /1 to 64/,
  ],
]
for (const [name, send, why] of wrong) {
  t.test(`send refuses ${name} with an error that the application can catch`, (t) => {
    let refused: unknown
    const application = running((_state, _frame, ctx) => {
      try {
        send(ctx)
      } catch (error) {
        refused = error
      }
      ctx.send(new Uint8Array(100), { channel: 'c'.repeat(maxChannelNameLength) })
    })
    const { outputs, fault } = application.apply(frame)
    t.match(refused, { code: 'ERR_HOTPAIR_OUTPUT', message: why })
    t.equal(fault, undefined, 'an application may catch it')
    t.equal(outputs.length, 1)
    t.end()
  })
}

t.test('without a state no frame can be processed', (t) => {
  const application = new Application<Sum>(
    { init: () => ({ total: 0 }), process: () => {}, deliver: () => {} },
    { timers: new Timers(2), outputBytes: 100, arena: new Arena() },
  )
  t.equal(application.current, undefined)
  t.throws(() => application.apply(frame), { code: 'ERR_HOTPAIR_INVARIANT' })
  application.setHistory(history)
  t.throws(() => application.apply(frame), /no state/)
  t.end()
})
