/** A member whose inputs crash it or use up its heap. Options come as JSON in the first argument. */

import { openSync, writeSync } from 'node:fs'
import { openMember } from 'hotpair'

const actions = {
  count() {},
  abort: () => process.abort(),
  exit: () => process.exit(3),
  /** The C library's `exit`, as an addon would call it. */
  nativeExit: () => process.reallyExit(3),
  segv: () => process.kill(process.pid, 'SIGSEGV'),
  trap: () => process.kill(process.pid, 'SIGTRAP'),
  heap() {
    for (const rows = []; ;) rows.push(new Array(100_000).fill(0))
  },
  /** The first member to get here stays in the frame until the test kills it. */
  wait() {
    if (!isFed) return
    writeSync(1, 'inside\n')
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30_000)
  },
  grow(state) {
    state.rows.push(Array.from({ length: 3_000 }, (_, id) => ({ id, lines: [{ id }] })))
  },
  send(_, ctx) {
    for (let at = 0; at < 2_000; at += 1) ctx.send(Uint8Array.of(at))
  },
}

let isFed = false
const app = {
  init: () => ({ count: 0, rows: [] }),
  process(state, { data }, ctx) {
    actions[Buffer.from(data).toString()](state, ctx)
    state.count += 1
  },
  deliver: () => new Promise(() => {}),
}

const member = await openMember({ ...JSON.parse(process.argv[2]), app })
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'))
process.on('message', async ({ input, times = 1 }) => {
  isFed = true
  if (input !== 'leak') {
    for (let at = 0; at < times; at += 1) await member.receive(Buffer.from(input))
    return
  }
  try {
    for (;;) openSync('/dev/null')
  } catch {
    await member.receive(Buffer.from('count'))
  }
})
setInterval(() => {
  const { role, skipped, counts } = member.status()
  const count = member.read((state) => state.count)
  process.send({ role, count, skipped: skipped.length, unsent: counts.unsent })
}, 100)
