/** One member of the pair. main.ts starts it with its name and the page's port. */
import { openService } from 'hotpair/service'
import { auction } from './auction.js'

const name = process.argv[2] === 'a' ? 'a' : 'b'
const port = Number(process.argv[3])
// Ends with main.ts, which may be gone already.
if (!process.connected) process.exit()
process.on('disconnect', () => process.exit())

const { member, call } = await openService(auction, {
  pair: 'auction',
  member: name,
  members: { a: `127.0.0.1:${port + 3}`, b: `127.0.0.1:${port + 5}` },
  // Without an arbiter, a network partition can make both members primary.
  arbiter: 'none',
  // A browser that starts on this machine can stall a member. A kill is still noticed at once.
  windowMs: 2_000,
  http: `127.0.0.1:${port + (name === 'a' ? 1 : 2)}`,
  expose: ['bid', 'bids', 'latest', 'primary'],
  origins: [`http://127.0.0.1:${port}`, `http://localhost:${port}`],
})
member.on('role', ({ role }) => console.log(`${name} is ${role}`))
process.on('message', () => {
  member.switchover().catch((error: Error) => console.log(error.message))
})
member.whilePrimary(async (signal) => {
  process.send?.('primary')
  // Only so that the page can show a failover.
  await call('setPrimary', name, { signal })
})
