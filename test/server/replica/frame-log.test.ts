/** The log of frames that wait for an acknowledgement or for processing. */

import t from 'tap'
import { FrameLog } from '#lib/server/replica/frame-log.js'

t.test('a frame log counts its bytes and finds a frame by number', (t) => {
  const log = new FrameLog()
  const frame = (frameNo: number) => ({
    frameNo,
    stamp: 0,
    kind: 'input' as const,
    source: 'ab',
    seq: frameNo,
    data: new Uint8Array(100),
  })
  t.equal(log.at(1), undefined)
  for (let frameNo = 5; frameNo < 10; frameNo += 1) log.push(frame(frameNo))
  t.equal(log.length, 5)
  t.equal(log.bytes, 5 * (100 + 2 + 64))
  t.equal(log.at(7)?.frameNo, 7)
  t.equal(log.at(4), undefined)
  t.equal(log.at(10), undefined)
  log.trim(6)
  t.equal(log.first?.frameNo, 7)
  log.trim(3)
  t.equal(log.shift()?.frameNo, 7)
  t.equal(log.bytes, 2 * 166)
  log.clear()
  t.strictSame([log.length, log.bytes, log.shift()], [0, 0, undefined])
  t.end()
})
