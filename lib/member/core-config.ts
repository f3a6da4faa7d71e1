/**
 * What the rules need to know of a member's settings, which have been checked already.
 *
 * Pure; decides nothing.
 */

import type { Config } from '../config/index.js'
import type { CoreConfig } from '../core/state.js'
import { settingsDigest } from '../unit/keys.js'
import { type Incarnation, millis } from '../util/branded.js'
import { laterKeys, versionKeys } from '../wire/settings.js'

/** Beats for which a standby leaves a primary that may live the first claim. */
const headStartBeats = 2

export function coreConfigOf<State>(config: Config<State>, incarnation: Incarnation): CoreConfig {
  const { member, startWindowMs, windowMs, heartbeatMs, arbiter } = config
  // Members of two versions may fit: their greeting on the data link finds that out.
  const settings = { ...config.settings }
  for (const key of [...versionKeys, ...laterKeys]) delete settings[key]
  const { onLoss, onSuspect, onStuckDeliver, reunion } = config
  return {
    ...{ onLoss, onSuspect, onStuckDeliver, reunion },
    self: member,
    isObserver: config.observe,
    incarnation,
    settings: settingsDigest(settings),
    startWindow: millis(startWindowMs),
    window: millis(windowMs),
    hasArbiter: arbiter.kind !== 'none',
    headStart: millis(headStartBeats * heartbeatMs),
  }
}
