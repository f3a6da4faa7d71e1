/** A reproducible application for the NATS tests. It is also a module for `hotpair run`. */

function advance(state, text) {
  state.count += 1
  for (const char of text) state.hash = (Math.imul(state.hash, 31) + char.charCodeAt(0)) >>> 0
  return `${state.count} ${text} ${state.hash}`
}

export const app = {
  init: () => ({ count: 0, hash: 0 }),
  process(state, frame, ctx) {
    ctx.send(Buffer.from(advance(state, Buffer.from(frame.data).toString())))
  },
}

/** The outputs of one uninterrupted process that reads `texts`. */
export function outputsFor(texts) {
  const state = app.init()
  return texts.map((text) => advance(state, text))
}
