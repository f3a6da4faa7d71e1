/** Where a real member keeps its tables. */

import { memoryLimit } from '../../memory/limits.js'
import { openRowStore } from '../../native/row-store.js'
import type { TableHost } from './program.js'

/** `memoryLimitBytes` is the member's option. The members of a host's partitions get equal shares. */
export function systemTableHost(memoryLimitBytes: number = Infinity, membersOnHost = 1): TableHost {
  return {
    openStore: openRowStore,
    memoryBytes: () => Math.min(memoryLimitBytes, memoryLimit()) / membersOnHost,
  }
}
