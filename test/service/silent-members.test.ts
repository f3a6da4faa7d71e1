/** When `hotpair/client` leaves a silent member, against scripted members in virtual time. */

import t from 'tap'
import { Codec } from '#lib/calls/codec.js'
import { type Dial, type Link, LocalLink } from '#lib/calls/link.js'
import { packTexts, ranks, readRequest, responseTypes } from '#lib/calls/messages.js'
import { ServiceClient } from '#lib/client/client.js'
import { VirtualClock } from '#lib/sim/clock.js'
import { seededRandom } from '#lib/testing/simulate-pair.js'

const codec = new Codec()
const faultAt = 1_100

/** The members speak as 0.3.0 does. All times are those until which something stands still. */
class Scene {
  readonly clock = new VirtualClock()
  readonly a = { rank: ranks.primary, epoch: 1, silentUntil: 0 }
  readonly b = { rank: ranks.standby, epoch: 1, silentUntil: 0 }
  readonly links: { isLost: boolean }[] = []
  pairStalledUntil = 0
  dropsCalls = false
  sends = 0

  dial(pick: () => Scene['a']): Dial {
    return (handler) => {
      const [member, route] = [pick(), { isLost: false }]
      this.links.push(route)
      const carry = (arrive: () => void) =>
        this.at(member.silentUntil, () => route.isLost || arrive())
      return LocalLink.pair(carry, handler, (link) => ({
        onMessage: (message) => this.#answer(member, link, readRequest(codec, message)),
        onClose() {},
      }))
    }
  }

  at(time: number, run: () => void): void {
    this.clock.setTimer(Math.max(0, time - this.clock.now()) + 1, run)
  }

  takeOver(): void {
    this.pairStalledUntil = faultAt + 500
    this.at(this.pairStalledUntil, () => Object.assign(this.b, { rank: ranks.primary, epoch: 2 }))
  }

  #answer(member: Scene['a'], link: Link, request): void {
    const send = (...fields: unknown[]) => link.send(codec.messages.encode(fields))
    const beat = () => {
      send(responseTypes.status, member.rank, member.epoch, 65_536)
      this.clock.setTimer(100, beat)
    }
    if (request.type === 'hello') return beat()
    if (request.type === 'open') return send(responseTypes.opened, request.client, 1)
    const { session, first, calls } = request
    this.sends += calls.length
    if (this.dropsCalls) return link.close()
    this.at(this.pairStalledUntil, () =>
      session === 1
        ? send(responseTypes.replies, 1, first, 0, ...packTexts(['0']))
        : send(responseTypes.evicted, session, first),
    )
  }
}

/** Makes a query at the fault. */
async function play(layout: string, fault: (scene: Scene) => unknown) {
  const scene = new Scene()
  const { clock, a, b } = scene
  let turn = 0
  const picks = {
    both: [() => a, () => b],
    balanced: [() => (turn++ % 2 ? b : a)],
    one: [() => a],
  }[layout]
  const client = new ServiceClient({
    ...{ clock, random: seededRandom(1), createId: () => 'id', token: '', timeoutMs: 10_000 },
    endpoints: picks.map((pick) => ({ name: layout, dial: scene.dial(pick) })),
    isBalanced: picks.length === 1,
  })
  void client.query('first')
  await clock.run(faultAt)
  scene.sends = 0
  fault(scene)
  const ended = client.query('second').then(
    () => clock.now() - faultAt,
    () => Number.NaN,
  )
  await clock.run(12_000)
  return { tookMs: await ended, sends: scene.sends }
}

const lose = (scene: Scene) => Object.assign(scene.a, { silentUntil: 1e9 })
/** Four silent checks, after which 0.3.0 left any member, and a few round trips. */
const silenceMs = 2_420

for (const [name, fault, limits] of [
  [
    'a frozen or lost primary',
    (scene) => lose(scene) && scene.takeOver(),
    { both: 620, balanced: 1_520 },
  ],
  ['a primary that only its peer reaches', lose, { both: silenceMs, balanced: silenceMs }],
  [
    'one black-holed connection',
    ({ links }) => Object.assign(links[0], { isLost: true }),
    { both: silenceMs, balanced: silenceMs, one: silenceMs },
  ],
  [
    'all black-holed connections',
    ({ links }) => links.map((link) => Object.assign(link, { isLost: true })),
    { both: silenceMs },
  ],
]) {
  t.test(`the client leaves ${name}`, async (t) => {
    for (const [layout, limitMs] of Object.entries(limits)) {
      const { tookMs } = await play(layout, fault)
      t.ok(tookMs <= limitMs, `${layout}: ${tookMs} ms`)
    }
  })
}

t.test('the client stays with a busy primary', async (t) => {
  for (const layout of ['both', 'balanced', 'one']) {
    const { tookMs, sends } = await play(layout, (scene) => {
      scene.a.silentUntil = faultAt + 7_000
      scene.pairStalledUntil = scene.a.silentUntil
    })
    t.same([tookMs < 7_020, sends], [true, 1], layout)
  }
})

t.test('the client waits for a reply that the answer to its probe has overtaken', async (t) => {
  for (const layout of ['both', 'balanced']) {
    const { sends } = await play(layout, (scene) => {
      scene.pairStalledUntil = faultAt + 3_200
      scene.a.silentUntil = scene.pairStalledUntil + 20
    })
    t.equal(sends, 1, layout)
  }
})

t.test('a call that ends each connection is resent within a budget', async (t) => {
  const { sends } = await play('both', (scene) => Object.assign(scene, { dropsCalls: true }))
  t.ok(sends > 5 && sends < 30, `${sends} sends`)
})
