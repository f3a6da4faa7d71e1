// suite: integration, timed
/** The public surface of release 0.1.0 still exists. */
import t from 'tap'
import { assertFacts } from './facts.js'
import * as failures from './probe-failures.js'
import * as library from './probe-library.js'
import * as operator from './probe-operator.js'

assertFacts(t, '0.1.0', [library, operator, failures])
