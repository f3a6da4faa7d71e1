/** Runs a handler inside the function `atomic` (docs/OBJECTS.md#transactions-of-a-library). */

import { tolerate } from '../../../globals/late-errors.js'
import { isThenable } from '../../../util/thenable.js'
import { StoreError } from './store-check.js'

/**
 * Returns or throws what `handler` does, unless `atomic` fails. The handler runs at most once, and
 * never after this has returned. A result for which `isFailure` holds makes the library roll back too.
 */
export function runInLibrary<Result>(
  atomic: (run: () => void) => unknown,
  handler: () => Result,
  isFailure: (result: Result) => boolean,
): Result {
  const seen: { calls: number; result?: [Result]; thrown?: [unknown]; isOver?: true } = { calls: 0 }
  const run = () => {
    if (seen.isOver) throw tolerate(misuse('called run() after it had returned'))
    if (++seen.calls > 1) throw misuse('called run() twice')
    try {
      seen.result = [handler()]
      if (isFailure(seen.result[0])) throw new Error('the handler returned an unusable result')
    } catch (thrown) {
      seen.thrown = [thrown]
      throw thrown
    }
  }
  try {
    const returned = atomic(run)
    if (isThenable(returned)) {
      // An unhandled rejection would end the process.
      returned.then(undefined, () => {})
      throw misuse('returned a promise')
    }
  } catch (error) {
    // A library may wrap the handler's error. Any other is that of its commit or rollback.
    if (!seen.thrown?.some((own) => own === error || own === Object(error).cause)) throw error
  } finally {
    seen.isOver = true
  }
  if (seen.calls !== 1) throw misuse(seen.calls === 0 ? 'did not call run()' : 'called run() twice')
  if (seen.result) return seen.result[0]
  throw seen.thrown?.[0]
}

function misuse(what: string): StoreError {
  const text = `atomic ${what}; it must call run() once, synchronously, as in db.transaction(run)()`
  return new StoreError('ERR_HOTPAIR_STATE', text)
}
