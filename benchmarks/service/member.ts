/** One member of the measured service. */

import type { Member } from 'hotpair'
import { openService, type ServiceOptions } from 'hotpair/service'
import { serve } from '../support/serve.js'
import { store } from './store.js'

let member: Member<unknown> | undefined

serve({
  async open(options: ServiceOptions) {
    member = (await openService(store, options)).member
  },
  async paired() {
    await member?.until('paired')
    return member?.role
  },
  /** The live heap and buffers in MiB. Needs `--expose-gc`. */
  async memory() {
    // Buffers are freed in the turn after a collection.
    for (let round = 0; round < 3; round++) await new Promise((done) => setImmediate(done, gc?.()))
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return (heapUsed + arrayBuffers) / 2 ** 20
  },
})
