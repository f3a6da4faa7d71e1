/**
 * A witness for tests, with a folder of its own.
 */

import type { Test } from 'tap'
import { WitnessClient } from '#lib/arbiter/witness/client.js'
import { witnessFiles } from '#lib/arbiter/witness/files.js'
import { Witness, type WitnessEvent, type WitnessPair } from '#lib/arbiter/witness/witness.js'
import { systemDisk } from '#lib/files/disk.js'
import type { ClockPort } from '#lib/ports/clock.js'
import { systemClock } from '#lib/runtime/clock.js'
import { millis } from '#lib/util/branded.js'
import { crc32c } from '#lib/wire/crc32c.js'
import { temporaryFolder } from '../../support/folder.js'

export const secret = 'correct horse battery staple'

export interface TestWitness {
  readonly witness: Witness
  readonly port: number
  readonly folder: string
  readonly events: readonly WitnessEvent[]
  close(): Promise<void>
}

/** Listens on loopback, on `port` or on one that the system chooses. */
export async function openWitness(
  t: Test,
  pairs: readonly WitnessPair[],
  given: {
    readonly folder?: string
    readonly port?: number
    readonly clock?: ClockPort
    readonly hasTails?: boolean
  } = {},
): Promise<TestWitness> {
  const folder = given.folder ?? temporaryFolder(t)
  const events: WitnessEvent[] = []
  const parts = { clock: given.clock ?? systemClock, files: witnessFiles, folder, pairs }
  const tails = given.hasTails && { tails: { disk: systemDisk, crc32c } }
  const witness = new Witness({ ...parts, ...tails, onEvent: (event) => events.push(event) })
  t.teardown(() => witness.close())
  await witness.open([{ host: '127.0.0.1', port: given.port ?? 0 }])
  const port = witness.addresses[0]?.port ?? 0
  return { witness, port, folder, events, close: () => witness.close() }
}

export function clientOf(
  t: Test,
  port: number,
  pair: string,
  given: {
    readonly secret?: string | readonly string[] | undefined
    readonly member?: 'a' | 'b'
    readonly timeoutMs?: number
    readonly needsTail?: boolean
    readonly clock?: ClockPort
  } = {},
): WitnessClient {
  const client = new WitnessClient({
    address: { host: '127.0.0.1', port },
    pair,
    member: given.member ?? 'a',
    secrets: [given.secret ?? []].flat(),
    timeout: millis(given.timeoutMs ?? 5_000),
    clock: given.clock ?? systemClock,
    needsTail: given.needsTail ?? false,
    random: () => 0.5,
  })
  t.teardown(() => client.close())
  return client
}
