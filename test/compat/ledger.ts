/** The application that wrote the journals in test/kept. Changing its behaviour breaks replay. */
export const app = {
  init: () => ({
    count: 0,
    names: new Map([['Zürich', 1n]]),
    seen: new Set([-0.5, Number.NaN]),
    opened: new Date(0),
    sums: new Float64Array(4),
    rule: /a+/i,
    tail: [null, undefined],
  }),
  process(state, { timer, data }, ctx) {
    if (timer !== undefined) return ctx.send(data, { channel: 'bell' })
    const entry = Buffer.from(data).toString()
    if (entry === 'bad') throw new Error('a bad entry')
    const count = ++state.count
    state.names.set(entry, BigInt(ctx.frameNo))
    state.sums[count % 4] += ctx.random()
    if (count % 10 === 0) ctx.setTimer(`bell ${count}`, 1, Buffer.from(entry))
    ctx.setTimer('far', 86_400_000)
    if (count % 7 === 0) ctx.clearTimer('far')
    ctx.send(Buffer.from([count, entry, ctx.now, ctx.uuid(), state.sums].join(' ')))
  },
  deliver() {},
}
