/** Overlaps requests to a store, whose latency would otherwise add up. */

const maxRequests = 16

/** Yields the results in order. Only `maxRequests` are under way or in memory. */
export async function* prefetch<Item, Result>(
  items: Iterable<Item>,
  load: (item: Item) => Promise<Result>,
): AsyncGenerator<Result> {
  const running: Promise<Result>[] = []
  for (const item of items) {
    const result = load(item)
    // The consumer may end before this is awaited.
    result.catch(() => {})
    running.push(result)
    if (running.length === maxRequests) yield* running.splice(0, 1)
  }
  yield* running
}

export async function loadAll<Item, Result>(
  items: Iterable<Item>,
  load: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for await (const result of prefetch(items, load)) results.push(result)
  return results
}
