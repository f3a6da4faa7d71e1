/** Runs a measurement against a fresh pair, with the source and sink on the primary's CPU. */

import { pin, twoProcessors, unpin } from '../support/machine.js'
import { HotpairPair, type Setup } from './hotpair-pair.js'
import { World } from './world.js'

/** Calls `use` with a world that sends `rate` inputs per second, and with that world's port. */
export async function withWorld<Result>(
  rate: number,
  use: (world: World, port: number) => Promise<Result>,
): Promise<Result> {
  const world = new World(rate)
  const port = await world.listen()
  pin(process.pid, twoProcessors()[0])
  try {
    world.feed(true)
    return await use(world, port)
  } finally {
    world.close()
    unpin(process.pid)
  }
}

export function withPair<Result>(
  { rate, options = {}, ...setup }: Setup & { rate: number; options?: Record<string, unknown> },
  use: (pair: HotpairPair, world: World) => Promise<Result>,
): Promise<Result> {
  return withWorld(rate, async (world, port) => {
    const pair = await HotpairPair.open(world, port, options, setup)
    try {
      pair.pin()
      return await use(pair, world)
    } finally {
      await pair.end()
    }
  })
}
