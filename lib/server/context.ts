/** What the primary and standby sides of a server have in common. */

import type { Agreement } from '../api/status.js'
import type { PeerLink } from '../ports/peer.js'
import type { ServerEvents, ServerOptions } from '../ports/server.js'
import { withoutMetadata } from '../wire/broker-input.js'
import { supports } from '../wire/capabilities.js'
import { maxPacketBytes } from '../wire/limits.js'
import { type Message, writeMessage } from '../wire/message.js'
import { PacketWriter } from '../wire/packet.js'
import type { RenumberEntry } from '../wire/storage-entries.js'
import type { Durability } from './durability.js'
import type { Replica } from './replica/replica.js'
import type { Room } from './replica/room.js'
import type { SoloLog } from './replica/solo-log.js'
import type { VersionComparison } from './versions/version-comparison.js'

/** These parts last as long as the server, through all changes of role. */
export interface ServerContext<State> {
  readonly options: ServerOptions<State>
  readonly events: ServerEvents
  readonly replica: Replica<State>
  /** The frames that only this member holds, kept in case they are orphaned. */
  readonly soloLog: SoloLog
  readonly room: Room
  readonly versions: VersionComparison
  /** The values agreed with the most recent peer, or else the configured ones. */
  readonly agreed: { readonly current: Agreement }
  readonly durability: Durability
  readonly peer: PeerConnection
  /** Whether a standby that resynchronized now could expect to be in sync again. */
  canRejoin(): boolean
  /** Whether a primary that its disk blocks may pair, in order to step down, whatever that disk says. */
  mayAbandonDisk(): boolean
  /** Call when frames are processed or accepted, which reads may be waiting for. */
  updateReads(): void
  hasReads(): boolean
}

/** The data link, whichever one is up. */
export class PeerConnection {
  /** Assigned by `Server` alone. */
  link: PeerLink | undefined
  readonly #writer = new PacketWriter(maxPacketBytes)

  /** Sends one message, if there is a link. Returns false if that is congested. */
  send(message: Message): boolean {
    if (this.link === undefined) return true
    writeMessage(this.#writer, message)
    return this.link.write(this.#writer.take())
  }

  /** Passes an input on to the primary. */
  forward(source: string, seq: number, input: Uint8Array): void {
    const data = supports(this.link?.hello, 'brokerMetadata')
      ? input
      : withoutMetadata(source, input)
    this.send({ type: 'forward', source, seq, data })
  }
}

/** Renumbers the replica's outputs, and logs that so that a replay does the same. */
export function renumber<State>(
  { durability, replica }: ServerContext<State>,
  change: Omit<RenumberEntry, 'type'>,
): void {
  durability.logRenumbering({ type: 'renumber', ...change })
  replica.renumber(change)
}
