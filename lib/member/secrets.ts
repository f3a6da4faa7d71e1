/**
 * Tracks which secret is in use during a rotation (docs/SECURITY.md). The status shows it, so that
 * an operator knows when the old secret can be removed.
 */

import type { SecretsInUse, Status } from '../api/member.js'
import type { Config } from '../config/index.js'
import type { HeartbeatView } from '../native/heartbeat.js'
import type { KeyedRegion } from '../native/region.js'
import type { Peer } from '../peer/peer.js'
import { regionKey } from '../unit/keys.js'

type SecretsConfig = Pick<Config<unknown>, 'pair' | 'secrets'>

/** The parts of a member that use a secret. */
interface SecretUsers {
  readonly region: KeyedRegion | undefined
  readonly peer: Peer
  /** Returns undefined until the heartbeat thread runs. */
  readonly heartbeat: () => HeartbeatView | undefined
}

export class Secrets {
  readonly #config: SecretsConfig
  readonly #users: SecretUsers

  constructor(config: SecretsConfig, users: SecretUsers) {
    this.#config = config
    this.#users = users
  }

  status(isLinked: boolean): Pick<Status, 'secrets' | 'certificate'> {
    return { secrets: this.#inUse(isLinked), certificate: this.#users.peer.certificate }
  }

  /**
   * Call this before anything is sent on a new link. Both members must key the digests of a shared
   * state alike, and the link's secret is the only one that both are known to have.
   */
  onLinkUp(): void {
    const { pair, secrets } = this.#config
    const { region, peer } = this.#users
    region?.rekey(regionKey(pair, secrets[peer.secretInUse]))
  }

  #inUse(isLinked: boolean): SecretsInUse {
    const accepted = this.#config.secrets.length
    const { peer, heartbeat } = this.#users
    if (accepted === 0) return { accepted, heard: 0, link: 0 }
    const link = isLinked ? peer.secretInUse + 1 : 0
    return { accepted, heard: heartbeat()?.peerKey ?? 0, link }
  }
}
