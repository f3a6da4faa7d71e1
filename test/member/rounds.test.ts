/**
 * A sender submits each input as soon as the previous one is accepted. A solo primary accepts at
 * once, but must still yield to the event loop, or timers, requests and state transfers starve.
 */

import t from 'tap'
import { echo, open, optionsOf, portsOfPair, startAlone } from './support.js'

/** For how long inputs come without a pause. */
const lastsMs = 1_000

t.test('one input after the other, each when the former is answered', async (t) => {
  const ports = await portsOfPair()
  const a = await open(t, optionsOf('a', ports, echo([])))
  await startAlone(a)
  let ticks = 0
  const ticking = setInterval(() => {
    ticks += 1
  }, 5)
  t.teardown(() => clearInterval(ticking))
  const until = performance.now() + lastsMs
  let count = 0
  while (performance.now() < until) {
    await a.receive(Uint8Array.of(count & 0xff))
    count += 1
  }
  t.ok(count > 100, `${count} inputs`)
  // Up to a hundred on a calm machine; none at all where the loop does not come round.
  t.ok(ticks >= 5, `${ticks} ticks of 5 ms meanwhile`)
})
