// suite: full
/** What release 0.5.0 added to the command line and the operator server still exists. */

import t from 'tap'
import { assertFacts } from '../facts.js'
import { development, runningPair } from './probe-commands.js'
import { isOfCommands } from './support.js'

assertFacts(t, '0.5.0', [{ runningPair, development }], isOfCommands)
