/** Finds what a handler has stored that a state transfer would refuse or alter. */

import { PairError } from '../../api/errors.js'

/** The call fails with this error's own code. */
export class StoreError extends PairError {}
