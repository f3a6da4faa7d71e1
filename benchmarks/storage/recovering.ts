/** A single member with `storage`, which is filled, killed and timed while it recovers. */

import { setTimeout as sleep } from 'node:timers/promises'
import { type Member, type MemberOptions, openMember } from 'hotpair'
import { pipeline } from '../data/work.js'
import { createOrders, type Orders, updateOrder } from '../support/orders.js'
import { serve } from '../support/serve.js'

export interface Order {
  readonly options: Omit<MemberOptions<Orders>, 'app'>
  readonly entries: number
  /** Inputs of 256 bytes in the log. */
  readonly frames: number
}

function open({ options, entries }: Order): Promise<Member<Orders>> {
  return openMember<Orders>({
    ...options,
    app: {
      init: () => createOrders(entries),
      process: (orders, { frameNo }) => updateOrder(orders, frameNo),
      deliver: () => {},
    },
  })
}

async function untilDurable(member: Member<Orders>, frameNo: number): Promise<void> {
  const isDurable = ({ storage } = member.status()) =>
    storage?.state === 'ok' && storage.durableFrameNo === frameNo
  while (!isDurable()) await sleep(2)
}

serve({
  async fill(order: Order) {
    const member = await open(order)
    await member.until('primary')
    await pipeline((data) => member.receive(data), order.frames, { bytes: 256, depth: 1_024 })
    await untilDurable(member, order.frames)
  },
  async recover(order: Order) {
    const [began, before] = [performance.now(), process.memoryUsage.rss()]
    await untilDurable(await open(order), order.frames)
    const grownBytes = 1_024 * process.resourceUsage().maxRSS - before
    return { ms: performance.now() - began, mib: grownBytes / 2 ** 20 }
  },
})
