/** The measured application: it counts its inputs, and sends each one on. */

import type { ConnectedApp } from 'hotpair'

export const app: ConnectedApp<{ count: number }> = {
  init: () => ({ count: 0 }),
  process(state, { data }, ctx) {
    state.count += 1
    ctx.send(data)
  },
}
