import t from 'tap'
import { digestOf, frameOf, hashOf, markOfCall, markOfRead, partsOf } from '#lib/wire/call-mark.js'

const query = { kind: 'query', name: 'search', args: '"a"' } as const

t.test('a mark keeps the index, the digest and the frame', async (t) => {
  for (const frameNo of [1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 40 + 5]) {
    const mark = markOfCall(query, 63, frameNo)
    t.same(partsOf(mark), { isRead: false, index: 63, digest: digestOf(query) })
    t.same([frameOf(mark, frameNo - 1), frameOf(mark, frameNo + 9)], [frameNo, frameNo])
  }
  t.same(markOfCall({ ...query, kind: 'command' }, 2, 7), { high: 0x8200_0000, low: 7 })
})

t.test('a read names no frame, and differs from the one before', async (t) => {
  const mark = markOfRead(query, 65)
  t.same(partsOf(mark), { isRead: true, index: 1, digest: digestOf(query) })
  t.same([frameOf(mark, 5), mark.low], [0, hashOf('search')])
  t.notSame(markOfRead(query, 66), mark)
})

t.test('the digest covers the name and the arguments', async (t) => {
  t.equal(hashOf('a'), 0xe40c_292c)
  t.not(digestOf({ name: 'a1', args: '2' }), digestOf({ name: 'a', args: '12' }))
})
