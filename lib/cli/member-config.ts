/**
 * The file of a member that `hotpair run` opens: the options of `openMember` that can be written
 * down, the secret or the file that it is in, and the operator's side.
 */

import type { App, MemberOptions } from '../api/options.js'
import type { Addresses } from '../config/addresses.js'
import { partsOf, wrong } from '../config/check.js'
import { type Config, configOf } from '../config/index.js'
import { NormalizedSecret } from '../config/secret.js'
import { type NotifyOptions, ordersOf } from '../operator/notify/index.js'
import { type OperatorSettings, operatorSettings } from '../operator/options.js'
import { operatorOf, readSettings, secretsOf, type Warn, warnIfDubious } from './config-file.js'

export interface MemberSettings {
  /** All but the application. */
  readonly options: Omit<MemberOptions<unknown>, 'app'>
  /** Undefined: no program is run at changes of role. */
  readonly notify: NotifyOptions | undefined
  /** The same, checked and with every default. */
  readonly config: Config<unknown>
  /** Undefined: the member has no operator's side. */
  readonly operatorConfig: OperatorSettings | undefined
}

const notifyKeys = ['command', 'deadlineMs'] as const

/** In the place of the application while the rest is checked. */
const anyApp: App<unknown> = { init: () => ({}), process: () => {}, deliver: () => {} }

/**
 * What stands in the file at `path`.
 *
 * @throws ConfigError that names the file.
 */
export function memberSettings(path: string, warn?: Warn): MemberSettings {
  return readSettings(path, checkMemberSettings, warn)
}

/** Checks the content of a member's file. Throws ConfigError. */
export function checkMemberSettings(
  given: Readonly<Record<string, unknown>>,
  warn: Warn,
): MemberSettings {
  const { secret, secretFile, operator: side, notify: hook, ...rest } = given
  for (const key of ['app', 'signal']) {
    if (key in rest) throw wrong(key, 'cannot stand in a file', rest[key])
  }
  const [first, second] = secretsOf('', { secret, secretFile }, warn)
  const both = first && second ? ([first, second] as const) : undefined
  const secrets = both && secretFile !== undefined ? new NormalizedSecret(both) : (both ?? first)
  // Not what the type says until `configOf` has looked at it, which refuses whatever is not.
  const options = { ...rest, secret: secrets } as unknown as MemberSettings['options']
  const operator = operatorOf(side)
  const operatorConfig = operator && operatorSettings(operator)
  const notify = notifyOf(hook)
  const config = configOf({ ...options, app: anyApp })
  if (operatorConfig) refuseTakenPort(operatorConfig, config.addresses)
  warnIfDubious('operator.token', operatorConfig?.token, warn)
  const { arbiter } = config
  if (arbiter.kind === 'etcd') warnIfDubious('arbiter.etcd.password', arbiter.password, warn)
  return { options, notify, operatorConfig, config }
}

/** Of one host everybody needs ports of its own: else the member opens, and ends for this. */
function refuseTakenPort({ host, port }: OperatorSettings, { self, peer }: Addresses): void {
  const isEverywhere = ['0.0.0.0', '::'].includes(host)
  const here = [...self, ...peer].filter(
    (each) => each.host === host || (isEverywhere && self.includes(each)),
  )
  if (!here.some((each) => port === each.port || port === each.port + 1)) return
  const must = 'must not be a port of a member, which has the one above its own too'
  throw wrong('operator.listen', must, `${host}:${port}`)
}

function notifyOf(given: unknown): NotifyOptions | undefined {
  if (given === undefined) return undefined
  const parts = partsOf<Record<'command' | 'deadlineMs', unknown>>('notify', given, notifyKeys)
  // Not what the type says until `ordersOf` has looked at it, which refuses whatever is not.
  const notify = parts as unknown as NotifyOptions
  ordersOf(notify)
  return notify
}
