/** Both members choose the same policy from their settings and the protocol of their link. */

import t from 'tap'
import { VersionComparison } from '#lib/server/versions/version-comparison.js'
import { continueSetting, migrateSetting } from '#lib/wire/settings.js'

const app = { appVersion: '1', state: 'plain' }
const service = { ...app, code: 'one' }
const tables = { ...service, state: 'tables 1' }
const upgrade = { appVersion: '2', ...migrateSetting }

for (const [name, one, change, protocol, mode, handover] of [
  ['equal apps', app, {}, 5, 'state-only', 'drained'],
  ['an app with migrate', app, upgrade, 5, 'outputs-may-differ', 'drained'],
  ['an app without migrate', app, { appVersion: '2' }, 5, 'results-before-ack', 'drained'],
  ['the same beside 0.2.0', app, { appVersion: '2' }, 2, 'outputs-may-differ', 'drained'],
  ['equal services', service, {}, 5, 'results-after-ack', 'verified'],
  ['the same beside 0.3.0', service, {}, 3, 'state-only', 'unverified'],
  ['other code', service, { code: 'two' }, 5, 'results-before-ack', 'verified'],
  ['a service with migrate', service, upgrade, 5, 'results-before-ack', 'verified'],
  [
    'one that may differ',
    service,
    { ...upgrade, ...continueSetting },
    5,
    'outputs-may-differ',
    'drained',
  ],
  ['other code on tables', tables, { code: 'two' }, 5, 'results-after-ack', 'verified'],
  ['a move to tables', service, { ...tables, ...upgrade }, 5, 'transfer-only', 'verified'],
]) {
  t.test(name, async (t) => {
    const other = { ...one, ...change }
    for (const [local, settings] of [
      [one, other],
      [other, one],
    ]) {
      const versions = new VersionComparison(local, Object.keys(migrateSetting)[0] in local)
      versions.setPeer({ protocol, settings })
      t.strictSame(versions.policy, { mode, handover })
    }
  })
}
