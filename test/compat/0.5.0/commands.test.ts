// suite: full
/** What release 0.5.0 added to the command line, the routes and the archive still exists. */

import t from 'tap'
import { assertFacts } from '../facts.js'
import { development, runningPair } from './probe-commands.js'
import { failingArchive } from './probe-library.js'
import { isSlow } from './support.js'

assertFacts(t, '0.5.0', [{ runningPair, development, failingArchive }], isSlow)
