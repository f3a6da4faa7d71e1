/** A transfer of files builds a second state, to which the application may keep references. */

import t from 'tap'
import { openServers } from './support.js'

t.test('after a cancelled transfer, the state in use is the one that was built last', async (t) => {
  const built: object[] = []
  const note = (state: object) => built[built.push(state) - 1]
  const { primary } = await openServers(t, {
    init: () => note({ count: 0 }),
    snapshot: (state) => state,
    restore: note,
    commands: { add: (state) => ++state.count },
  })
  await primary.call('add')
  const { server } = primary.member
  const spare = server.createSpare()
  spare.replica.init(primary.member.history)
  spare.close()
  t.equal(server.current.state.state, built.at(-1))
  t.equal(await primary.call('add'), 2)
})
