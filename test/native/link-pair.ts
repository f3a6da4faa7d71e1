/** Both ends of a native link in one process, and the packets of a stream in epoch 5. */

import { writeMessage } from '#lib/wire/message.js'
import { PacketWriter } from '#lib/wire/packet.js'
import { native, openPair, secret } from '../peer/party.js'

export async function linked(t, options = {}) {
  const pair = await openPair(t, { both: { secrets: [secret], ...native, ...options } })
  const links = await Promise.all([pair.a.untilUp(), pair.b.untilUp()])
  if (links.some((link) => !link.acknowledger)) throw new Error('the link is not native')
  return pair
}

export function encode(...messages) {
  const writer = new PacketWriter(2 ** 31)
  for (const message of messages) writeMessage(writer, message)
  return writer.take()
}

export function frame(frameNo) {
  const data = new Uint8Array(8)
  return { type: 'frame', epoch: 5, frameNo, stamp: 1, kind: 'input', source: 's', seq: 1, data }
}

export const frames = (...numbers) => encode(...numbers.map(frame))

/** A frame whose source name has these bytes, which need not be UTF-8. */
export function frameFrom(source: number[], frameNo: number): Buffer {
  const packet = Buffer.from(encode({ ...frame(frameNo), source: 's'.repeat(source.length) }))
  packet.set(source, 28)
  return packet
}

/** From a follower that has processed and acknowledged `frameNo`. */
export const delegationAt = (frameNo) => ({
  epoch: 5,
  received: frameNo,
  processed: frameNo,
  progressNo: 0,
  awaitedProgressNo: 0,
  acked: { frameNo, progressNo: 0 },
  maxFrameNo: 2 ** 40,
  roomBytes: 2 ** 40,
})
