/** The memory of a member's process (docs/MEMORY.md). Types only. */

/** Garbage counts as used in all of these. */
export interface MemoryRoom {
  /** What the process and its children may still take. Negative when they are about to be killed. */
  readonly freeBytes: number
  /** What the JavaScript heap can still take without being reported as high. May be negative. */
  readonly freeHeapBytes: number
  readonly heapBytes: number
  /** The heap and all buffers, which is an upper bound for the state. */
  readonly dataBytes: number
}

export interface MemoryPort {
  room(): MemoryRoom
  /** Collects all garbage, which blocks the event loop. */
  collect(): void
}
