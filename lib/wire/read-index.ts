/** The messages that confirm reads (docs/PROTOCOL.md#reads). They need protocol version 4. */

import { type Epoch, epochOf } from '../util/branded.js'
import type { BodyReader } from './body.js'
import type { PacketWriter } from './packet.js'

const messageType = { 'ask-index': 53, index: 54 } as const

interface Round {
  readonly epoch: Epoch
  /** Counts the requests of the member that asks. */
  readonly ask: number
}

export type IndexMessage =
  | ({ readonly type: 'ask-index' } & Round)
  /** The sender is still in `epoch`, and has processed the frames up to `frameNo`. */
  | ({ readonly type: 'index'; readonly frameNo: number } & Round)

export function isIndexMessage(message: { readonly type: string }): message is IndexMessage {
  return Object.hasOwn(messageType, message.type)
}

export function writeIndexMessage(writer: PacketWriter, message: IndexMessage): void {
  writer.begin(messageType[message.type]).u48(message.epoch).u48(message.ask)
  if (message.type === 'index') writer.u48(message.frameNo)
  writer.end()
}

/** Returns undefined for another type. The caller must check `reader.isComplete`. */
export function readIndexMessage(type: number, reader: BodyReader): IndexMessage | undefined {
  if (type !== messageType['ask-index'] && type !== messageType.index) return undefined
  const [epoch, ask] = [epochOf(reader.u48()), reader.u48()]
  if (type === messageType.index) return { type: 'index', epoch, ask, frameNo: reader.u48() }
  return { type: 'ask-index', epoch, ask }
}
