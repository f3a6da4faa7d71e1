// suite: integration, alone
/**
 * `hotpair replay` of an old journal with a version that has a different state layout: `migrate`
 * converts the state, and the report notes that only outputs were compared.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { home, hotpair, journalOf, moduleOf, tills } from './replaying.js'

/** A module of `appVersion` that keeps a list where the journal's version 7 has a map. */
function listing(appVersion: string, price: number): string {
  const path = join(home, `listing-${appVersion}.mjs`)
  const source = `import { till } from ${JSON.stringify(tills)}
const former = till({ price: ${price} })
export const appVersion = ${JSON.stringify(appVersion)}
const listed = ({ total, sold }) => ({ total, list: [...sold] })
export const app = {
  init: () => listed(former.init()),
  migrate: listed,
  process(state, frame, ctx) {
    const kept = { total: state.total, sold: new Map(state.list) }
    former.process(kept, frame, ctx)
    Object.assign(state, listed(kept))
  },
  deliver: () => {},
}
`
  writeFileSync(path, source)
  return path
}

t.test('a new version is given the states of the journal through migrate', async (t) => {
  const journal = await journalOf('former', 600)
  const same = hotpair('--app', listing('8', 2), journal)
  t.match(same, { code: 0, err: '' })
  t.match(same.out, /match the journal in outputs; states were not compared\.\n/)
  t.match(same.out, /\nNote: version "8" converted the states of .* only outputs .* version "7"/)
  const dearer = hotpair('--app', moduleOf('sound'), '--app', listing('9', 3), '--json', journal)
  t.equal(dearer.code, 1)
  const [replayed] = JSON.parse(dearer.out).replayed
  // Their states differ from the first frame on, which is expected.
  t.match(replayed, {
    compared: 'outputs',
    difference: {
      between: 'runs',
      frame: { frameNo: 10 },
      runs: [{ outputs: [{ text: /^20: / }] }, { outputs: [{ text: /^30: / }] }],
    },
  })
  t.equal(replayed.difference.state, undefined)
})
