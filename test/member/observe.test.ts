// suite: quick, timed
/**
 * An observer next to a working member: what it emits, and that nothing waits for it.
 */

import t from 'tap'
import { eventually, shortTiming, soon } from '../support/timing.js'
import { collect, echo, open, optionsOf, portsOfPair, startAlone } from './support.js'

t.test('an observer reports when it would have taken over, and never does', async (t) => {
  const ports = await portsOfPair()
  const first = await open(t, optionsOf('a', ports, echo([]), shortTiming))
  await startAlone(first)
  const observer = await open(
    t,
    optionsOf('b', ports, echo([]), { ...shortTiming, observe: true, onLoss: 'go' }),
  )
  const observed = collect(observer, 'observed')
  await first.receive(Buffer.from('one'))
  await eventually(() => observer.read(({ texts }) => texts.length) === 1, 'it follows')
  t.equal(first.mode, 'solo', 'which holds nothing back')
  for (const member of [first, observer]) {
    const { readiness, limits } = member.status()
    t.match(readiness, { isReady: false, because: 'member b is an observer and never takes over' })
    t.equal(
      limits.some((limit) => limit.startsWith('observe:')),
      member === observer,
    )
  }

  await first.close()
  await eventually(() => observed.length === 1, 'it tells')
  t.match(observed[0], { verdict: 'renounced' })
  t.not(observer.role, 'primary')
  await t.rejects(observer.force(), { code: 'ERR_HOTPAIR_FORCE', message: /observes/ })

  const again = await open(t, optionsOf('a', ports, echo([]), shortTiming))
  await soon(again.until('primary'), 'a begins anew, as without the peer')
  await again.receive(Buffer.from('two'))
  await eventually(() => observer.read(({ texts }) => texts[0]) === 'two', 'and is followed')
})

t.test('observe is true or false', async (t) => {
  const options = optionsOf('a', await portsOfPair(), echo([]))
  Reflect.set(options, 'observe', 'yes')
  await t.rejects(open(t, options), { code: 'ERR_HOTPAIR_CONFIG' })
})
