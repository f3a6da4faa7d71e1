// suite: integration, alone
/** Tables that release 0.4.0 has stored open with all their content. See also stored-variants.test.ts. */

import t from 'tap'
import { enterData } from '../site.js'
import { assertWholeSite } from './content.js'
import { assertMaintenanceEnds } from './maintenance.js'
import { release } from './support.js'

enterData(release)

t.test('tables, after a kill', (t) => assertWholeSite(t, 'store', 'crashed'))

t.test('a rewrite and an index build continue from a log', (t) =>
  assertMaintenanceEnds(t, { STORAGE_A: 'works/crashed' }),
)
