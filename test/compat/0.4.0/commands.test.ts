// suite: full
/** What release 0.4.0 added to the command line still exists. */

import t from 'tap'
import { assertFacts } from '../facts.js'
import { development, runningPair, settingsFiles } from './probe-commands.js'
import { isOfCommands } from './support.js'

assertFacts(t, '0.4.0', [{ runningPair }, { settingsFiles, development }], isOfCommands)
