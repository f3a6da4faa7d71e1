/** Closes a pair whose broker is away, and one that has had an input. No handle may remain. */

import { openMember } from 'hotpair'
import { mqtt } from 'hotpair/mqtt'
import { eventually } from '../../support/timing.js'

const { options, section, away } = JSON.parse(process.argv[2])
const app = {
  init: () => ({ count: 0 }),
  process(state, { data }, ctx) {
    state.count += 1
    ctx.send(data)
  },
}

for (const url of [away, section.url]) {
  const connector = mqtt({ ...section, url })
  const members = await Promise.all(
    ['a', 'b'].map(async (member) => {
      const opened = await openMember({ ...options, member, app, connector })
      opened.on('fault', () => {})
      return opened
    }),
  )
  const isDone = (member) =>
    member.role === 'standby' && (url === away || member.read(({ count }) => count) > 0)
  await eventually(() => members.some(isDone), 'the pair works')
  await Promise.all(members.map((member) => member.close()))
}
