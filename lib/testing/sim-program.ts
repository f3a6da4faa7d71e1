/**
 * What one simulated member runs: the application, its version, and what the other one is told.
 */

import type { PeerHello } from '../ports/peer.js'
import type { ServerOptions } from '../ports/server.js'
import { protocolVersion } from '../wire/hello.js'
import { migrateSetting, observeSetting } from '../wire/settings.js'
import type { SimMember } from './sim-member.js'
import type { SimOptions } from './sim-options.js'

export interface Program<App> extends Pick<ServerOptions<App>, 'app'> {
  readonly hello: PeerHello
}

/** Called before the process takes a port: it may throw, and the next start needs that port. */
export function programOf<App>(options: SimOptions<App>, member: SimMember<App>): Program<App> {
  const { id, incarnation } = member
  const app = options.app(member)
  const appVersion = options.appVersion?.(id) ?? ''
  const canMigrate = app.state === undefined && app.migrate !== undefined
  const settings = {
    appVersion,
    ...(canMigrate && migrateSetting),
    ...(options.observer === id && observeSetting),
  }
  const hello: PeerHello = {
    protocol: protocolVersion,
    pair: 'simulated',
    member: id,
    incarnation,
    settings,
  }
  return { app, hello }
}
