/** The measured service: a key-value store, as Redis is. */

import { defineService } from 'hotpair/service'

export const store = defineService({
  init: () => new Map<string, string>(),
  commands: {
    set(state, { key, value }: { key: string; value: string }) {
      state.set(key, value)
      return 'OK'
    },
  },
})
