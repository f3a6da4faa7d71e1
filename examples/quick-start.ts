/**
 * A complete pair in one file, on loopback. Run `node quick-start.js a` and `node quick-start.js b`
 * in two terminals, then kill the one that prints outputs. The standby continues the count.
 *
 * The only input here is a timer tick. For inputs from the network, see examples/README.md.
 */
import { setInterval } from 'node:timers/promises'
import { openMember } from 'hotpair'

const name = process.argv[2]
if (name !== 'a' && name !== 'b') throw new Error('say which member this is: a or b')
const { QUICK_START_PORT = '7400' } = process.env
const port = Number(QUICK_START_PORT)

const member = await openMember({
  pair: 'quick-start',
  member: name,
  // Each member uses two ports: this one for heartbeats and the next for replication.
  members: { a: `127.0.0.1:${port}`, b: `127.0.0.1:${port + 2}` },
  // Without an arbiter, a network partition can make both members primary.
  arbiter: 'none',
  app: {
    init: () => ({ count: 0 }),
    // Runs on both members for every input, so it must be deterministic.
    process(state, _frame, ctx) {
      state.count++
      ctx.send(Buffer.from(`count ${state.count}`))
    },
    // Runs only on the primary, for each output of `ctx.send`. Side effects belong here.
    deliver: ({ number, data }) => console.log(`${name}: output ${number}, ${Buffer.from(data)}`),
  },
})
member.on('role', ({ role, cause }) => console.error(`${name} is ${role} (${cause})`))

for await (const _ of setInterval(100)) {
  if (member.role !== 'primary') continue
  // Resolves once the input is accepted. It can reject while the roles change.
  await member.receive(Buffer.from('tick')).catch((error) => console.error(error.message))
}
