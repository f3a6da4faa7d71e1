import { PairError } from '../api/errors.js'

/** Thrown by a table. Unless the handler catches it, the call fails with its code. */
export class TableError extends PairError {}
