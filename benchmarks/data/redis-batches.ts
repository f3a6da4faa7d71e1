/** Groups the writes of one run of code, so that one `WAIT 1` confirms them all. */

import { type ChainableCommander, Redis } from 'ioredis'

const maxBatch = 100
/** A `WAIT` blocks its connection. */
const connectionCount = 16

/** Returns a function that takes one write. `send` calls the resolvers once a replica has them. */
export function batched<Write>(
  send: (writes: Write[], resolvers: (() => void)[]) => void,
): (write: Write) => Promise<void> {
  let writes: Write[] = []
  let resolvers: (() => void)[] = []
  const flush = () => {
    if (writes.length > 0) send(writes, resolvers)
    writes = []
    resolvers = []
  }
  return (write) =>
    new Promise((resolve) => {
      writes.push(write)
      if (resolvers.push(resolve) === maxBatch) flush()
      else if (resolvers.length === 1) process.nextTick(flush)
    })
}

/** Returns a function that writes through ioredis, and resolves once `replicas` have it. */
export function confirmedWrites<Write>(
  port: number,
  add: (batch: ChainableCommander, write: Write) => unknown,
  replicas = 1,
): (write: Write) => Promise<void> {
  // A benchmark may restart the server while nothing is written.
  const connect = () => new Redis(port, '127.0.0.1').on('error', () => {})
  const connections = Array.from({ length: connectionCount }, connect)
  let batches = 0
  return batched<Write>((writes, resolvers) => {
    const batch = connections[batches++ % connectionCount]?.pipeline()
    if (batch) for (const write of writes) add(batch, write)
    void batch
      ?.wait(replicas, 0)
      .exec()
      .then((replies) => {
        for (const [error] of replies ?? []) if (error) throw error
        if (!(Number(replies?.at(-1)?.[1]) >= replicas)) throw new Error(`Redis replied ${replies}`)
        for (const resolve of resolvers) resolve()
      })
  })
}
