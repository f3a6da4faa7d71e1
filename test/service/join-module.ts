/** The service of `join.test.ts`, which its compaction process loads too. */

export const service = {
  version: '1',
  init: () => ({ text: 'x'.repeat(2_000_000), count: 0 }),
  snapshot: (state) => state,
  restore: (state) => state,
  migrate: (state) => state,
  commands: { add: (state) => ++state.count },
}
