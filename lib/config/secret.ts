/** Validates the option `secret`. Messages never show its value, as they may end up in a log. */

import { ConfigError } from '../api/errors.js'
import type { Address } from '../util/net.js'
import { isLoopback } from './addresses.js'

export const minSecretLength = 16

/**
 * The secret of a file with a byte order mark, UTF-16 or extra white space. Version 0.1.0 counts
 * those as part of the secret, so a member uses `raw` with a peer that knows only that form.
 */
export class NormalizedSecret {
  readonly forms: readonly [normalized: string, raw: string]

  constructor(forms: NormalizedSecret['forms']) {
    this.forms = forms
  }
}

/** Returns no secret, one, or two during a rotation. Throws ConfigError. */
export function parseSecrets(option: unknown, addresses: readonly Address[]): readonly string[] {
  if (option === undefined) {
    const exposed = addresses.find(({ host }) => !isLoopback(host))
    if (exposed === undefined) return []
    throw new ConfigError(
      'secret',
      `secret is required because ${exposed.host} is not loopback: give both members the same ` +
        `secret of at least ${minSecretLength} characters, from a file or the environment`,
    )
  }
  if (option instanceof NormalizedSecret) return option.forms
  if (!Array.isArray(option)) return [checkSecret('secret', option)]
  const [used, alsoAccepted] = option
  if (option.length !== 2 || used === alsoAccepted) {
    throw new ConfigError(
      'secret',
      'secret must be a string, or two different strings (the one to use, then another to ' +
        `accept), not an array of ${option.length}${option.length === 2 ? ' equal values' : ''}`,
    )
  }
  return [checkSecret('secret', used), checkSecret('secret', alsoAccepted)]
}

export function checkSecret(key: string, given: unknown): string {
  if (typeof given !== 'string') throw new ConfigError(key, `${key} must be a string`)
  if (given.length >= minSecretLength) return given
  const must = `must have at least ${minSecretLength} characters, not ${given.length}`
  throw new ConfigError(key, `${key} ${must}`)
}
