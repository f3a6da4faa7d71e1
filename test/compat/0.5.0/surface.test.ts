// suite: quick, alone
/** What release 0.5.0 added to the library still exists. `npm run typecheck` checks its types. */

import t from 'tap'
import { assertFacts } from '../facts.js'
import { entryPoints } from '../probe-library.js'
import * as library from './probe-library.js'
import * as tables from './probe-tables.js'
import { isOfCommands } from './support.js'

const probes = { entryPoints, ...library, ...tables }
assertFacts(t, '0.5.0', [probes], (fact) => !isOfCommands(fact))
