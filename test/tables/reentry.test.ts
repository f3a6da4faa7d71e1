/** Handlers that close or switch their own member, before their frame has been sent. */

import t from 'tap'
import { openClient, openServers } from '../service/support.js'
import { scripted } from './support.js'

for (const [name, act] of Object.entries({
  close: (server) => server.close(),
  'member.close': (server) => server.member.close(),
  switchover: (server) => server.member.switchover(),
})) {
  t.test(`a command that calls ${name}() takes effect once`, async (t) => {
    const { define, on } = scripted()
    const { primary, standby } = await openServers(t, define())
    const { write } = on(await openClient(t, [primary, standby]))
    const add = ({ rows }) => rows.update('count', (count) => count + 1, 0)
    let acted: Promise<unknown> | undefined
    const addAndAct = (tables) => {
      acted ??= act(primary)
      return add(tables)
    }
    t.same(await Promise.all([add, addAndAct, add].map((each) => write(each))), [1, 2, 3])
    await acted
    t.equal(await write(add), 4)
    t.same([standby.member.role, primary.faults, standby.faults], ['primary', [], []])
  })
}
