/** An application for `hotpair run` that sends each reading back. `WITH_IDS` turns on its IDs. */

export const app = {
  init: () => ({ count: 0 }),
  process(state, { topic, data }, ctx) {
    state.count += 1
    if (!topic.endsWith('/probe')) ctx.send(data)
  },
}

export const messageId = process.env['WITH_IDS']
  ? ({ topic, data }) => (topic.endsWith('/probe') ? undefined : data.toString())
  : undefined
