/** Groups the writes of one run of code, so that one `WAIT 1` confirms them all. */

const maxBatch = 100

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
