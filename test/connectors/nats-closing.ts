/**
 * A member that sends more than a socket holds and closes when stdin ends. A leftover handle keeps
 * this process alive, and an unhandled rejection or an unsettled `close` fails it.
 */

import { once } from 'node:events'
import { openMember } from 'hotpair'
import { nats } from 'hotpair/nats'
import { optionsOf } from '../member/support.js'
import { aloneTiming } from '../support/timing.js'

const settings = JSON.parse(process.argv[2])
const app = { init: () => ({}), process: (_, { data }, ctx) => ctx.send(data) }
const options = { connector: nats(settings.nats), ...aloneTiming }
const member = await openMember(optionsOf('a', settings.ports, app, options))
await once(process.stdin.resume(), 'end')
await member.until('primary')
const data = Buffer.alloc(500_000)
await Promise.all(Array.from({ length: 24 }, () => member.receive(data)))
await member.close()
