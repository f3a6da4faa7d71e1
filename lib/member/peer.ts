/**
 * The data link of a member: what it is made with. Data ports lie one above control ports.
 */

import type { PairError } from '../api/errors.js'
import type { Address } from '../config/addresses.js'
import type { Config } from '../config/index.js'
import { Certificates } from '../peer/certificates.js'
import { Peer } from '../peer/peer.js'
import { systemClock } from '../runtime/clock.js'
import { type Incarnation, peerOf as otherOf } from '../util/branded.js'
import { packetLimit } from '../wire/limits.js'
import { migrateSetting, observeSetting } from '../wire/settings.js'

/** `heard`: beats so far on each link. `fault`: of the own certificate. */
export function peerOf<State>(
  config: Config<State>,
  incarnation: Incarnation,
  heard: () => readonly number[],
  fault: (error: PairError) => void,
): Peer {
  const { pair, member, app, settings, secrets, certificate, addresses, limits, windowMs } = config
  const data = ({ host, port }: Address): Address => ({ host, port: port + 1 })
  return new Peer({
    pair,
    self: member,
    incarnation,
    settings: {
      ...settings,
      ...(app.state === undefined && app.migrate && migrateSetting),
      ...(config.observe && observeSetting),
    },
    secrets,
    certificates:
      certificate &&
      new Certificates(certificate, { other: otherOf(member), clock: systemClock, tell: fault }),
    listen: addresses.self.map(data),
    dial: addresses.peer.map(data),
    maxPacketBytes: packetLimit(limits.inputBytes),
    clock: systemClock,
    paths: { windowMs, heard },
    random: Math.random,
  })
}
