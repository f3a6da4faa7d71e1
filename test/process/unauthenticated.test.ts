// suite: integration, timed
/**
 * Unauthenticated clients at the ports of a working pair: a thousand connections at once, floods of
 * datagrams, and connections that send one byte at a time. Roles must not change, every output must
 * arrive, and each member's resource use must stay within the bounds below.
 */

import { createSocket } from 'node:dgram'
import { readdirSync, readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import t, { type Test } from 'tap'
import { Driver, type MemberProcess } from './driver.js'

if (process.platform !== 'linux') {
  t.comment('skipped: what a process has is read from /proc')
  process.exit(0)
}

const host = '127.0.0.1'
const isLong = process.env['CI_LONG'] === '1'

// Eight that wait at each of two ports, as many that are being closed, and a few of the library's.
const mostMoreDescriptors = 64
// Eight that wait have some 50 KB each by TLS; the rest is garbage that is not collected yet.
const mostMoreMiB = 64

/** Short enough that a flood which held up heartbeats would cause a verdict. */
const timeouts = { windowMs: 2_000, hangAfterMs: 5_000 }

/** A process's current resource use. */
function held({ pid }: MemberProcess): { descriptors: number; mebibytes: number } {
  const descriptors = readdirSync(`/proc/${pid}/fd`).length
  const resident = /^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
  return { descriptors, mebibytes: Number(resident?.[1]) / 1024 }
}

/** Samples resource use until stopped, then reports the largest growth. */
function watch(node: MemberProcess): () => { descriptors: number; mebibytes: number } {
  const before = held(node)
  const most = { ...before }
  const timer = setInterval(() => {
    const { descriptors, mebibytes } = held(node)
    most.descriptors = Math.max(most.descriptors, descriptors)
    most.mebibytes = Math.max(most.mebibytes, mebibytes)
  }, 10)
  return () => {
    clearInterval(timer)
    return {
      descriptors: most.descriptors - before.descriptors,
      mebibytes: most.mebibytes - before.mebibytes,
    }
  }
}

function connectClient(t: Test, port: number): Socket {
  const socket = connect(port, host)
  // While a member stalls, its kernel may drop a connection that this end considers open. A silent
  // client would never notice.
  socket.setKeepAlive(true, 1_000)
  t.teardown(() => socket.destroy())
  socket.on('error', () => {})
  socket.on('data', () => {})
  return socket
}

/** Under load: runs `attack` on the four ports of a pair and demands that it changed nothing. */
async function withstands(
  t: Test,
  attack: (ports: readonly number[]) => Promise<void>,
): Promise<readonly MemberProcess[]> {
  const driver = await Driver.open(t, { secret: 'sixteen letters and more', ...timeouts })
  const { primary, standby } = await driver.startPair()
  await driver.feedThrough(50)
  const nodes = [primary, standby]
  const roles = () => nodes.map(({ events }) => events.filter(({ type }) => type === 'role').length)
  const verdicts = () => nodes.flatMap((node) => node.all('verdict'))
  const rolesBefore = roles()
  const watches = nodes.map(watch)
  const feeding = setInterval(() => driver.feed(2), 10)
  t.teardown(() => clearInterval(feeding))
  await attack(driver.ports)
  clearInterval(feeding)
  await driver.untilAll()
  for (const [index, end] of watches.entries()) {
    const { descriptors, mebibytes } = end()
    const who = nodes[index]?.member
    t.ok(descriptors <= mostMoreDescriptors, `${who} had ${descriptors} more descriptors`)
    t.ok(mebibytes <= mostMoreMiB, `${who} had ${mebibytes.toFixed(1)} MiB more`)
  }
  t.same(roles(), rolesBefore, 'no role has changed')
  t.same(verdicts(), [], 'and no failure was detected')
  driver.assertStreamIntact()
  await driver.until(() => nodes.every((node) => node.all('refused').length > 0), 'both report it')
  for (const node of nodes) {
    const events = node.all('refused')
    t.same([...new Set(events.map(({ code }) => code))], ['ERR_HOTPAIR_STRANGERS'])
    t.ok(events.length <= 2, 'and not for each')
    t.match(events[0]?.address, /^127\.0\.0\.1/)
  }
  return nodes
}

t.test('a thousand connections at once', async (t) => {
  await withstands(t, async (ports) => {
    const crowd = ports.flatMap((port) => Array.from({ length: 250 }, () => connectClient(t, port)))
    // As much as TLS would take for the beginning of something.
    for (const [index, socket] of crowd.entries()) {
      if (index % 2 === 0) socket.write(Buffer.from([0x16, 0x03, 0x01, 0x02, 0x00, 0x01]))
    }
    await Promise.all(
      crowd.map((socket) => socket.closed || new Promise((done) => socket.once('close', done))),
    )
    t.pass('and every one of them is disconnected')
  })
})

t.test('a flood of datagrams', async (t) => {
  await withstands(t, async (ports) => {
    const socket = createSocket('udp4')
    const control = ports.filter((_, index) => index % 2 === 0)
    const sizes = [0, 1, 271, 272, 273, 1_200]
    for (let round = 0; round < (isLong ? 200 : 20); round += 1) {
      const sent = control.flatMap((port) =>
        Array.from({ length: 600 }, (_, index) => {
          const packet = Buffer.alloc(sizes[index % sizes.length] ?? 0, index)
          // A heartbeat's magic number and version, so that it passes the first checks.
          if (index % 2 === 0) Buffer.from('HPB1\u0001').copy(packet)
          return new Promise((done) => socket.send(packet, port, host, done))
        }),
      )
      await Promise.all(sent)
    }
    socket.close()
  })
})

t.test('connections that send one byte at a time', async (t) => {
  await withstands(t, async (ports) => {
    const end = Date.now() + (isLong ? 30_000 : 3_000)
    const hello = Buffer.from([0x16, 0x03, 0x01, 0x02, 0x00, ...Buffer.alloc(500)])
    let closed = 0
    await Promise.all(
      ports.flatMap((port) =>
        Array.from({ length: 20 }, async () => {
          while (Date.now() < end) {
            const socket = connectClient(t, port)
            for (const byte of hello) {
              if (socket.destroyed) break
              socket.write(Buffer.from([byte]))
              await new Promise((later) => setTimeout(later, 100))
            }
            closed += 1
          }
        }),
      ),
    )
    t.ok(closed >= 80, `${closed} of them were disconnected in time`)
  })
})
