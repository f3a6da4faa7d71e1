import t from 'tap'
import { PendingIndex } from '#lib/server/output/pending-index.js'

t.test('the index matches an array while it wraps, grows and shrinks', async (t) => {
  const index = new PendingIndex()
  const model: number[] = []
  let pushed = 0
  for (const [pushes, drops] of [
    [50, 40],
    [100, 7],
    [20_000, 19_000],
    [3, 1_090],
    [9, 99],
    [5, 0],
  ]) {
    for (let count = 0; count < pushes; count += 1) {
      // Three outputs per frame, beyond 32 bits.
      const frameNo = 2 ** 40 + Math.floor(pushed++ / 3)
      index.push(frameNo, frameNo % 1_000)
      model.push(frameNo)
    }
    index.drop(drops)
    model.splice(0, drops)
    t.equal(index.length, model.length)
    t.ok(model.every((no, at) => index.frameAt(at) === no && index.digestAt(at) === no % 1_000))
    t.strictSame([index.frameAt(-1), index.frameAt(model.length)], [undefined, undefined])
    const middle = model[model.length >> 1] ?? 0
    t.equal(index.countUpTo(middle), model.filter((no) => no <= middle).length)
  }
})
