/**
 * An alarm processor on MQTT. `npm run example -- mqtt` runs it with a broker and sensors, and kills
 * the primary. A reading is JSON such as {"at":1767225600000,"level":93}.
 */
import { type ConnectedApp, openMember } from 'hotpair'
import { mqtt } from 'hotpair/mqtt'

// The business logic: one output when a tank's level rises above 90, and one when it falls back.
const app: ConnectedApp<{ readings: number; alarms: Set<string> }> = {
  init: () => ({ readings: 0, alarms: new Set() }),
  process(state, { topic = '', data }, ctx) {
    const isHigh = JSON.parse(Buffer.from(data).toString()).level > 90
    state.readings += 1
    if (isHigh === state.alarms.has(topic)) return
    state.alarms[isHigh ? 'add' : 'delete'](topic)
    const text = `${topic} is ${isHigh ? 'high' : 'normal'} at reading ${state.readings}`
    ctx.send(Buffer.from(text), { channel: 'level' })
  },
}

// The pair. Arguments: this member, the broker, and the addresses of a and b.
const [member, url = '', a = '', b = ''] = process.argv.slice(2)
const messageId = ({ data }: { data: Buffer }) => JSON.parse(data.toString()).at
const connector = mqtt({ url, topics: 'tanks/+', messageId, output: 'alarms' })
const pair = { pair: 'alarms', members: { a, b }, arbiter: 'none', app, connector } as const
const opened = await openMember({ ...pair, member: member === 'a' ? 'a' : 'b' })
opened.on('role', ({ role }) => console.log(`${member} is ${role}`))
