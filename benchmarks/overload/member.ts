/** One member of a service whose calls take a fixed time. */

import type { Member } from 'hotpair'
import { defineService, openService, type ServiceOptions } from 'hotpair/service'
import { serve } from '../support/serve.js'

const word = new Int32Array(new SharedArrayBuffer(4))
/** Blocks without computing, as if each member and the clients had a host of their own. */
const work = (_state: object, ms: number) => void Atomics.wait(word, 0, 0, ms)

let member: Member<unknown> | undefined
let addresses: object = {}
let roleChanges = 0

serve({
  async open({ strict, ...options }: ServiceOptions & { strict: boolean }) {
    const service = defineService({
      strict,
      init: () => ({}),
      commands: { call: work },
      queries: { query: work },
    })
    const server = await openService(service, { ...options, expose: ['call', 'query'] })
    member = server.member
    member.on('role', () => ++roleChanges)
    addresses = { client: server.address, web: `http://${server.httpAddress}` }
  },
  async paired() {
    await member?.until('paired')
    roleChanges = 0
    return { ...addresses, role: member?.role }
  },
  roleChanges: () => roleChanges,
})
