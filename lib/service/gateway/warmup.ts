/**
 * A service's part of the warm-up (`member/warmup.ts`). Clients call only the primary, so a standby
 * would otherwise compile its gateway during the takeover. These calls go to a gateway of their own,
 * whose member only pretends: no handler runs, and nothing is replicated.
 */

import type { Frame } from '../../api/options.js'
import { LocalLink } from '../../calls/link.js'
import { ServiceClient } from '../../client/client.js'
import { systemClock } from '../../runtime/clock.js'
import { historyId } from '../../util/branded.js'
import { createBookkeeping } from '../replicated/bookkeeping.js'
import { announcementFor } from '../replicated/rules.js'
import { Gateway, type GatewayOptions } from './gateway.js'
import type { ServiceMember } from './submissions.js'

const name = 'warm-up'
const callCount = 3
const received = { frameNo: 0, epoch: 1, duplicate: false }

export async function warmUpGateway(limits: GatewayOptions['service']['limits']): Promise<void> {
  const bookkeeping = createBookkeeping()
  const member: ServiceMember = {
    ...{ role: 'primary', epoch: 1, history: bookkeeping.history },
    current: { state: { tables: bookkeeping }, frameNo: 0 },
    server: { maySend: false },
    receive: async () => received,
    submit({ data, source, seq, answer }) {
      const frame: Frame = { frameNo: 0, now: 0, source, seq, timer: undefined, data }
      const awaited = gateway.claim(frame)
      const replies = { type: 'replies', replies: ['0'], faults: [] } as const
      awaited?.answer(
        awaited.request.type === 'open' ? { type: 'opened', session: 1 } : replies,
        bookkeeping,
      )
      answer.resolve(received)
    },
    report() {},
  }
  const common = { clock: systemClock, createId: () => name }
  const service = {
    commands: new Map([[name, 0]]),
    queries: new Map(),
    effects: new Map(),
    events: new Set<string>(),
    renamed: new Map(),
    limits,
  }
  const sizes = { inputBytes: 65_536, queueBytes: 65_536, maxClients: 1 }
  const gateway: Gateway = new Gateway(member, {
    ...common,
    ...sizes,
    service,
    random: () => 0,
    credentials: { tokens: [] },
  })
  const client = new ServiceClient({
    ...{ ...common, random: () => 0, token: '', timeoutMs: 1_000 },
    endpoints: [
      {
        name,
        dial: (handler) => LocalLink.pair(systemClock.defer, handler, (far) => gateway.accept(far)),
      },
    ],
  })
  try {
    for (let count = 0; count < callCount; count += 1) await client.call(name, { count })
    gateway.onRoleChange({ cause: 'takeover', verdict: 'process-gone' })
    // The first frame of a new epoch.
    const history = historyId('0'.repeat(32))
    announcementFor(
      bookkeeping,
      { history, epoch: 1, origin: history, peerRules: 2 },
      { version: 2, hasEffects: false },
    )
  } finally {
    client.destroy()
    gateway.close()
  }
}
