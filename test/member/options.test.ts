/**
 * An invalid option is reported by key, value and bound before anything is opened.
 *
 * There is one row per mistake. After each, the member's ports must still be free.
 */

import { createSocket } from 'node:dgram'
import { createServer } from 'node:net'
import { ConfigError, type MemberOptions, openMember } from 'hotpair'
import t from 'tap'
import { sharedState } from '#lib/api/shared-state.js'
import { echo, optionsOf, type Ports, portsOfPair } from './support.js'

interface Mistake {
  readonly what: string
  readonly change: (ports: Ports) => Readonly<Record<string, unknown>>
  readonly key: string
  /** What the message must contain besides the key. */
  readonly mentions: readonly (string | RegExp)[]
}

const at = (port: number) => `127.0.0.1:${port}`

const mistakes: readonly Mistake[] = [
  {
    what: 'a pair without a name',
    change: () => ({ pair: '' }),
    key: 'pair',
    mentions: ['1 to 64'],
  },
  {
    what: 'a name of a pair that is too long',
    change: () => ({ pair: 'x'.repeat(65) }),
    key: 'pair',
    mentions: ['1 to 64', 'xxx'],
  },
  {
    what: 'a memory limit in megabytes',
    change: () => ({ memoryLimitBytes: 512 }),
    key: 'memoryLimitBytes',
    mentions: ['bytes', '536870912'],
  },
  {
    what: 'a third member',
    change: () => ({ member: 'c' }),
    key: 'member',
    mentions: ["'a' or 'b'", '"c"'],
  },
  {
    what: 'no member',
    change: () => ({ member: undefined }),
    key: 'member',
    mentions: ['undefined'],
  },
  {
    what: 'no addresses',
    change: () => ({ members: undefined }),
    key: 'members',
    mentions: ['b:'],
  },
  {
    what: 'addresses of one side only',
    change: ({ a }) => ({ members: { a: at(a) } }),
    key: 'members.b',
    mentions: ["'host:port'", 'undefined'],
  },
  {
    what: 'addresses of a third member',
    change: ({ a, b }) => ({ members: { a: at(a), b: at(b), c: at(1) } }),
    key: 'members.c',
    mentions: ['is not an option', 'a, b'],
  },
  {
    what: 'an address without a port',
    change: ({ b }) => ({ members: { a: '127.0.0.1', b: at(b) } }),
    key: 'members.a',
    mentions: ["'host:port'", '"127.0.0.1"'],
  },
  {
    what: 'a port that leaves no place for the data port',
    change: ({ b }) => ({ members: { a: at(65_535), b: at(b) } }),
    key: 'members.a',
    mentions: ['65,534', '127.0.0.1:65535'],
  },
  {
    what: 'no link at all',
    change: () => ({ members: { a: [], b: [] } }),
    key: 'members.a',
    mentions: ['1 to 4', '0'],
  },
  {
    what: 'more links on one side than on the other',
    change: ({ a, b }) => ({ members: { a: [at(a)], b: [at(b), at(b + 2)] } }),
    key: 'members',
    mentions: ['same number', '[1,2]'],
  },
  {
    what: 'one address for both members',
    change: ({ a }) => ({ members: { a: at(a), b: at(a) } }),
    key: 'members',
    mentions: ['twice', /127\.0\.0\.1:\d+/],
  },
  {
    what: 'a control port that is the data port of the peer',
    change: ({ a }) => ({ members: { a: at(a), b: at(a + 1) } }),
    key: 'members',
    mentions: ['twice', 'port + 1 for data'],
  },
  {
    what: 'one address for both members, written in two ways',
    change: ({ a }) => ({ members: { a: at(a), b: `localhost:${a}` } }),
    key: 'members',
    mentions: ['twice'],
  },
  {
    what: 'no arbiter',
    change: () => ({ arbiter: undefined }),
    key: 'arbiter',
    mentions: ["'none'"],
  },
  {
    what: 'an unknown arbiter',
    change: () => ({ arbiter: 'etcd' }),
    key: 'arbiter',
    mentions: ["'none'", '"etcd"'],
  },
  {
    what: 'an address that is not loopback and no secret',
    change: ({ a }) => ({ members: { a: at(a), b: '192.0.2.7:7400' } }),
    key: 'secret',
    mentions: ['192.0.2.7', 'not loopback', 'same secret', '16'],
  },
  {
    what: 'a secret that is too short',
    change: () => ({ secret: 'fifteen letters' }),
    key: 'secret',
    mentions: ['16', '15'],
  },
  {
    what: 'two equal secrets',
    change: () => ({ secret: ['sixteen letters and more', 'sixteen letters and more'] }),
    key: 'secret',
    mentions: ['two different strings'],
  },
  {
    what: 'a second secret that is too short',
    change: () => ({ secret: ['sixteen letters and more', 'fifteen letters'] }),
    key: 'secret',
    mentions: ['16', '15'],
  },
  {
    what: 'a secret of bytes',
    change: () => ({ secret: 16 }),
    key: 'secret',
    mentions: ['string'],
  },
  {
    what: 'an unknown key',
    change: () => ({ windowMS: 500 }),
    key: 'windowMS',
    mentions: ['is not an option', 'windowMs'],
  },
  {
    what: 'an unknown limit',
    change: () => ({ limits: { queueByte: 1 } }),
    key: 'limits.queueByte',
    mentions: ['is not an option', 'queueBytes'],
  },
  {
    what: 'a limit below its bound',
    change: () => ({ limits: { queueBytes: 4_095 } }),
    key: 'limits.queueBytes',
    mentions: ['4096', '4095'],
  },
  {
    what: 'a queue that an input of an allowed size does not fit into',
    change: () => ({ limits: { queueBytes: 65_536, inputBytes: 65_536 } }),
    key: 'limits.queueBytes',
    mentions: ['queueBytes is 65536', 'inputBytes = 65536', 'at least 65728', 'at most 65344'],
  },
  {
    what: 'a limit that is no whole number',
    change: () => ({ limits: { sources: 1.5 } }),
    key: 'limits.sources',
    mentions: ['whole', '1.5'],
  },
  {
    what: 'a shared state that sharedState has not made',
    change: () => ({ app: { state: { bytes: 9 }, process() {}, deliver() {} } }),
    key: 'app.state',
    mentions: ['sharedState()', '{"bytes":9}'],
  },
  {
    what: 'neither init nor a shared state',
    change: () => ({ app: { process() {}, deliver() {} } }),
    key: 'app.init',
    mentions: ['function'],
  },
  {
    what: 'a shared state above its limit',
    change: () => ({
      app: { state: sharedState({ bytes: 8_192 }), process() {}, deliver() {} },
      limits: { stateBytes: 4_096 },
    }),
    key: 'limits.stateBytes',
    mentions: ['8192', '4096'],
  },
  { what: 'limits of null', change: () => ({ limits: null }), key: 'limits', mentions: ['null'] },
  {
    what: 'a heartbeat interval of 0',
    change: () => ({ heartbeatMs: 0 }),
    key: 'heartbeatMs',
    mentions: ['from 1 to 10000', 'not 0'],
  },
  {
    what: 'a heartbeat that is no number',
    change: () => ({ heartbeatMs: Number.NaN }),
    key: 'heartbeatMs',
    mentions: ['from 1 to 10000', 'NaN'],
  },
  {
    what: 'a heartbeat of text',
    change: () => ({ heartbeatMs: '100' }),
    key: 'heartbeatMs',
    mentions: ['number', '"100"'],
  },
  {
    what: 'a window of less than three heartbeats',
    change: () => ({ heartbeatMs: 100, windowMs: 299 }),
    key: 'windowMs',
    mentions: ['3 × heartbeatMs = 300', '299'],
  },
  {
    what: 'a start window below the window',
    change: () => ({ windowMs: 500, startWindowMs: 499 }),
    key: 'startWindowMs',
    mentions: ['windowMs = 500', '499'],
  },
  {
    what: 'a timeout of deliveries below its bound',
    change: () => ({ deliverTimeoutMs: 9 }),
    key: 'deliverTimeoutMs',
    mentions: ['from 10 to 3600000', '9'],
  },
  {
    what: 'an unknown onLoss policy',
    change: () => ({ onLoss: 'stop' }),
    key: 'onLoss',
    mentions: ["'wait' or 'go'", '"stop"'],
  },
  {
    what: 'an unknown onStuckDeliver policy',
    change: () => ({ onStuckDeliver: 'drop' }),
    key: 'onStuckDeliver',
    mentions: ["'retry' or 'switch'", '"drop"'],
  },
  {
    what: 'an unknown unit',
    change: () => ({ unit: 'elsewhere' }),
    key: 'unit',
    mentions: ["'embedded' or 'process'", '"elsewhere"'],
  },
  {
    what: 'a socket for a unit that needs none',
    change: () => ({ unitSocket: '/run/unit.sock' }),
    key: 'unitSocket',
    mentions: ["unit: 'process'", '/run/unit.sock'],
  },
  {
    what: 'an unknown onHang policy',
    change: () => ({ unit: 'process', onHang: 'wait' }),
    key: 'onHang',
    mentions: ["'fence' or 'kill'", '"wait"'],
  },
  {
    what: 'a unit that would kill the process that it lives in',
    change: () => ({ onHang: 'kill' }),
    key: 'onHang',
    mentions: ["needs unit: 'process'", '"kill"'],
  },
  {
    what: 'a socket whose path is relative',
    change: () => ({ unit: 'process', unitSocket: 'unit.sock' }),
    key: 'unitSocket',
    mentions: ['absolute path of at most 107 bytes', 'unit.sock'],
  },
  {
    what: 'a socket whose path is too long in bytes',
    change: () => ({ unit: 'process', unitSocket: `/${'ü'.repeat(60)}` }),
    key: 'unitSocket',
    mentions: ['at most 107 bytes'],
  },
  {
    what: 'one policy for all channels in doubt',
    change: () => ({ inDoubt: 'ask' }),
    key: 'inDoubt',
    mentions: ['an object', '"ask"'],
  },
  {
    what: 'an unknown inDoubt policy',
    change: () => ({ inDoubt: { alarm: 'maybe' } }),
    key: 'inDoubt["alarm"]',
    mentions: ["'resend' or 'ask' or 'drop'", '"maybe"'],
  },
  {
    what: 'the ask policy without wasReceived',
    change: () => ({ inDoubt: { alarm: 'ask' } }),
    key: 'inDoubt["alarm"]',
    mentions: ['app.wasReceived is missing'],
  },
  {
    what: 'a wasReceived that is no function',
    change: () => ({ app: { ...echo([]), wasReceived: true } }),
    key: 'app.wasReceived',
    mentions: ['function', 'true'],
  },
  {
    what: 'no application',
    change: () => ({ app: undefined }),
    key: 'app',
    mentions: ['undefined'],
  },
  {
    what: 'an application without process',
    change: () => ({ app: { init: () => 0, deliver: () => {} } }),
    key: 'app.process',
    mentions: ['function', 'undefined'],
  },
  {
    what: 'a prepare that is no function',
    change: () => ({ app: { ...echo([]), prepare: true } }),
    key: 'app.prepare',
    mentions: ['function', 'true'],
  },
  {
    what: 'a signal that is not an AbortSignal',
    change: () => ({ signal: {} }),
    key: 'signal',
    mentions: ['AbortSignal'],
  },
]

function canBind(port: number): Promise<boolean> {
  const tcp = new Promise<boolean>((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
  const udp = new Promise<boolean>((resolve) => {
    const socket = createSocket('udp4')
    socket.once('error', () => resolve(false))
    socket.bind(port, '127.0.0.1', () => socket.close(() => resolve(true)))
  })
  return Promise.all([tcp, udp]).then((both) => !both.includes(false))
}

for (const { what, change, key, mentions } of mistakes) {
  t.test(`${what} is refused by key, value and bound, and nothing is opened`, async (t) => {
    const ports = await portsOfPair()
    // Options as they come from JavaScript, where no compiler looks at them.
    const options: MemberOptions<unknown> = Object.assign(
      optionsOf('a', ports, echo([])),
      change(ports),
    )
    const error = await openMember(options).then(
      async (member) => {
        await member.close()
        return new Error('the member was opened')
      },
      (error: unknown) => error,
    )
    t.ok(error instanceof ConfigError, `a ConfigError and not: ${error}`)
    if (!(error instanceof ConfigError)) return
    t.equal(error.code, 'ERR_HOTPAIR_CONFIG')
    t.equal(error.key, key)
    t.ok(error.message.startsWith(key), `'${error.message}' begins with the key`)
    for (const part of mentions) t.match(error.message, part)
    t.notMatch(error.message, 'fifteen letters', 'a secret is never shown')
    for (const port of [ports.a, ports.a + 1]) {
      t.equal(await canBind(port), true, `port ${port} is free`)
    }
  })
}

t.test('options that are no object are refused', async (t) => {
  for (const options of [undefined, null, 'a', 1]) {
    // As from JavaScript.
    await t.rejects(openMember(options as never), { code: 'ERR_HOTPAIR_CONFIG', key: 'options' })
  }
})
