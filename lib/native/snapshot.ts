/**
 * Implements `SnapshotPort` with the addon, which splits a snapshot into checksummed chunks on the
 * sender, and verifies and reassembles them on the receiver.
 */

import { NativeError } from '../api/errors.js'
import type { ChunkReader, ChunkVerdict, ChunkWriter, SnapshotPort } from '../ports/outbox.js'
import { callNative } from './failure.js'
import { loadBinding } from './load.js'

export const nativeSnapshot: SnapshotPort = { cut, stage }

function cut(snapshot: Uint8Array, chunkBytes: number): ChunkWriter {
  const binding = loadBinding()
  const handle = callNative(() => binding.openChunkWriter(snapshot, chunkBytes))
  const maxBytes = Math.min(chunkBytes, snapshot.length) + binding.facts.snapshot.chunkHeaderBytes
  const buffer = new Uint8Array(maxBytes)
  return {
    next(): Uint8Array | undefined {
      const written = callNative(() => handle.next(buffer))
      return written === 0 ? undefined : buffer.subarray(0, written)
    },
    close: () => handle.close(),
  }
}

function stage(snapshotBytes: number): ChunkReader {
  const binding = loadBinding()
  const facts = binding.facts.snapshot
  const verdicts = new Map<number, ChunkVerdict>([
    [facts.ok, 'ok'],
    [facts.complete, 'complete'],
    [facts.corrupt, 'corrupt'],
    [facts.overlap, 'overlap'],
    [facts.outside, 'outside'],
  ])
  const handle = callNative(() => binding.openChunkReader(snapshotBytes))
  return {
    put(chunk: Uint8Array): ChunkVerdict {
      const verdict = verdicts.get(callNative(() => handle.put(chunk)))
      if (verdict !== undefined) return verdict
      throw new NativeError('ERR_HOTPAIR_NATIVE', 'the addon returned an unknown chunk status')
    },
    take: () => callNative(() => handle.take()),
    close: () => handle.close(),
  }
}
