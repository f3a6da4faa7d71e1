/**
 * Whether this process is one that `hotpair replay` has started.
 *
 * It loads the application, and must not thereby start a member of the pair, with a clock that is
 * wrong on purpose.
 */

import { ConfigError } from '../api/errors.js'

/** Throws ConfigError in such a process. */
export function refuseInReplay(): void {
  if (process.env['HOTPAIR_REPLAY'] === undefined) return
  const text =
    'this process replays a journal (HOTPAIR_REPLAY is set) and opens no member: export app from a module that does nothing else'
  throw new ConfigError('app', text)
}
