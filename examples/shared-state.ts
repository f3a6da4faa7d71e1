/**
 * A pair that keeps its state in shared memory, on loopback. Run `node shared-state.js a` and
 * `node shared-state.js b`, then kill the one that prints outputs.
 *
 * The state holds 64 MiB of readings. The primary keeps updating them while they are copied to the
 * standby. See docs/API.md#shared-state.
 */
import { setInterval } from 'node:timers/promises'
import { openMember, sharedState } from 'hotpair'

const name = process.argv[2]
if (name !== 'a' && name !== 'b') throw new Error('say which member this is: a or b')
const { SHARED_STATE_PORT = '7400' } = process.env
const port = Number(SHARED_STATE_PORT)
const points = 8 * 1_048_576

const member = await openMember({
  pair: 'shared-state',
  member: name,
  members: { a: `127.0.0.1:${port}`, b: `127.0.0.1:${port + 2}` },
  arbiter: 'none',
  app: {
    // The layout is fixed: two numbers, a Float64Array and a byte array.
    state: sharedState({ count: 'u32', sum: 'f64', readings: { f64: points }, unit: { bytes: 8 } }),
    // A shared state starts as zeros. `init` fills it in instead of returning it.
    init(state) {
      state.unit.set(Buffer.from('kelvin'))
    },
    process(state, frame, ctx) {
      const reading = Buffer.from(frame.data).readDoubleLE()
      // A large prime stride spreads the writes over the whole array.
      const index = (state.count * 1_000_003) % points
      state.sum += reading - (state.readings[index] ?? 0)
      state.readings[index] = reading
      state.count += 1
      ctx.send(Buffer.from(`count ${state.count}, sum ${state.sum}`))
    },
    deliver: ({ number, data }) => console.log(`${name}: output ${number}, ${Buffer.from(data)}`),
  },
})
member.on('role', ({ role, cause }) => console.error(`${name} is ${role} (${cause})`))

for await (const _ of setInterval(20)) {
  if (member.role !== 'primary') continue
  const reading = Buffer.alloc(8)
  reading.writeDoubleLE(300)
  await member.receive(reading).catch((error) => console.error(error.message))
}
