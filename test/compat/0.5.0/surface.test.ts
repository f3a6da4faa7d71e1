// suite: quick, alone
/** What release 0.5.0 added to the library still exists. `npm run typecheck` checks its types. */

import t from 'tap'
import { assertFacts } from '../facts.js'
import { entryPoints } from '../probe-library.js'
import { options, packageFile, problems } from './probe-library.js'
import * as tables from './probe-tables.js'
import { isSlow } from './support.js'

const probes = { entryPoints, packageFile, options, problems, ...tables }
assertFacts(t, '0.5.0', [probes], (fact) => !isSlow(fact))
