/**
 * Whether a pair would go on if its primary died now: judged from both members, or the one that is
 * seen, and said by the page.
 */

import t from 'tap'
import { inWords } from '#lib/operator/page/outlook.js'
import { pairHealthOf } from '#lib/operator/status.js'

type Members = Parameters<typeof pairHealthOf>[0]
type Sight = Members['a']

function sight(member: 'a' | 'b', role: string, isReady: boolean, hears = 'primary'): Sight {
  const readiness = { isReady, because: `${member} says ${isReady}` }
  const peer = { role: hears, condition: 'alive' }
  // Nothing else of it is read.
  return { member, role, readiness, peer } as unknown as Sight
}

t.test('the pair would go on only where both say so', async (t) => {
  const gone = { unseen: 'nobody listens there' }
  const cases: readonly [Sight, Sight, string, string, string][] = [
    [sight('a', 'primary', true), sight('b', 'standby', true), 'ok', 'Yes, member b', 'a says'],
    [sight('a', 'standby', true), sight('b', 'primary', true), 'ok', 'Yes, member a', 'b says'],
    [sight('a', 'primary', false), sight('b', 'loading', false), 'at-risk', 'No, the', 'a says'],
    [sight('a', 'primary', true), sight('b', 'standby', false), 'at-risk', 'No, the', 'b says'],
    [sight('a', 'primary', true), gone, 'ok', 'Yes, member b', 'a says'],
    [gone, sight('b', 'standby', true), 'ok', 'Yes, member b', 'b says'],
    [gone, sight('b', 'loading', false), 'at-risk', 'No, the', 'b says'],
    [gone, sight('b', 'starting', false, 'starting'), 'down', 'Nobody rules', 'b says'],
    [gone, gone, 'down', 'Nobody rules', ''],
    [sight('a', 'primary', false), sight('b', 'primary', false), 'split', 'Both members', 'they'],
  ]
  for (const [a, b, state, says, because] of cases) {
    const outlook = pairHealthOf({ a, b })
    t.match(outlook, { state, because }, says)
    t.match(inWords(outlook), { answer: state === 'ok' ? 'yes' : 'no', says, because })
  }
})
