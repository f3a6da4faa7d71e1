// suite: integration, alone
/** What release 0.3.0 added to the public surface still exists. `npm run typecheck` checks its types. */

import t from 'tap'
import { assertFacts } from '../facts.js'
import { entryPoints } from '../probe-library.js'
import { helpCommands } from '../probe-operator.js'
import * as commands from './probe-commands.js'
import * as library from './probe-library.js'
import * as service from './probe-service.js'

assertFacts(t, '0.3.0', [{ entryPoints, ...library, ...service }, commands, { helpCommands }])
