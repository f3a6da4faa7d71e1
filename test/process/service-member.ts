/** One member of a service, as a process that a test can kill or freeze. */

import assert from 'node:assert'
import type { Member } from 'hotpair'
import { openService } from 'hotpair/service'
import { serve } from '../../benchmarks/support/serve.js'
import { exchange } from '../../examples/order-book.js'
import { ledger } from '../service/ledger.js'

const services = {
  exchange,
  ledger: {
    ...ledger,
    commands: {
      ...ledger.commands,
      poison() {
        for (;;) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
      },
    },
  },
}
const faults = []
let member: Member<unknown>

serve({
  async open({ service, options }) {
    member = (await openService(services[service], options)).member
    member.on('fault', ({ error }) => {
      faults.push(error.code)
      // The uncaught exception ends this process, which fails the test.
      if (error.code.startsWith('ERR_HOTPAIR_INVARIANT')) process.nextTick(assert.ifError, error)
    })
  },
  status() {
    const { role, epoch, readiness, counts } = member.status()
    return { role, epoch, isReady: readiness.isReady, comparedAt: counts.comparedAt, faults }
  },
  switchover: () => member.switchover(),
})
