/**
 * The outlier detector of `statistics.ts` on NATS JetStream. `npm run example -- nats` runs it with a
 * broker and a producer, and kills the primary. Outliers go to the subject `found.outlier`.
 */
import { openMember } from 'hotpair'
import { nats } from 'hotpair/nats'
import { statistics as app } from './statistics.js'

// The pair. Arguments: this member, the broker, and the addresses of a and b.
const [member, servers = '', a = '', b = ''] = process.argv.slice(2)
const input = { stream: 'records', subjects: ['records.>'] }
const connector = nats({ servers, input, output: 'found' })
const pair = { pair: 'statistics', members: { a, b }, arbiter: 'none', app, connector } as const
const opened = await openMember({ ...pair, member: member === 'a' ? 'a' : 'b' })
opened.on('role', ({ role }) => console.log(`${member} is ${role}`))
