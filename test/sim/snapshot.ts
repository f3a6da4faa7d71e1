/**
 * The reference serializer with a scenario's chunk count, corrupt chunks and unreadable snapshots.
 */

import type { ChunkWriter, SnapshotPort } from '#lib/ports/outbox.js'
import { cutTo, referenceSnapshot } from '#lib/sim/snapshot.js'
import { chunkBytes } from '#lib/wire/limits.js'
import { streamOf } from './random.js'
import type { World } from './world.js'

/** Splits `snapshot` into `count` chunks of nearly equal length, or one per byte if it is shorter. */
function cutEvenly(snapshot: Uint8Array, count: number): ChunkWriter {
  const { length } = snapshot
  return cutTo(snapshot, (_, no) => Math.ceil(((no + 1) * length) / Math.min(count, length)))
}

export function snapshotOf(world: World): SnapshotPort {
  const { chunks, corruptChunks, failedRestores, seed } = world.settings
  const stream = streamOf(seed, 'loads')
  const random = () => (world.isFeeding ? stream() : 1)
  return {
    cut: (snapshot) => {
      world.snapshotsSent += 1
      return cutEvenly(snapshot, Math.max(chunks, Math.ceil(snapshot.length / chunkBytes)))
    },
    stage: (snapshotBytes) => {
      const reader = referenceSnapshot.stage(snapshotBytes)
      return {
        put: (chunk) => {
          if (random() >= corruptChunks) return reader.put(chunk)
          const damaged = chunk.slice()
          const at = Math.floor(random() * damaged.length)
          damaged[at] = (damaged[at] ?? 0) ^ 1
          return reader.put(damaged)
        },
        take: () => {
          const snapshot = reader.take()
          return random() < failedRestores ? snapshot.subarray(snapshot.length >> 1) : snapshot
        },
        close: () => reader.close(),
      }
    },
  }
}
