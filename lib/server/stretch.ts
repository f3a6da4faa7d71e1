/**
 * Begins a stretch of the journal with the state that is there: where a history begins, where a
 * file has reached its bound, and where another state was loaded.
 *
 * It costs what an image costs. `init()` may read a clock or a file, for it is called on one member
 * only: so what it has made is written down where that can be done, and not made anew.
 */

import type { JournalPort } from '../ports/journal.js'
import { epochOf } from '../util/branded.js'
import type { Beginning } from '../wire/journal.js'
import type { Holding, Restored } from './holding.js'
import type { Replica } from './replica.js'

type Begun = Pick<Replica<unknown>, 'history' | 'frameNo' | 'ledger' | 'image'>

/** `state`: how it can be had again; `image` where an image holds it. */
export function beginStretch(journal: JournalPort, replica: Begun, state: Beginning): void {
  const image = state === 'image' ? made(() => replica.image(epochOf(0), () => [])) : undefined
  journal.begin(state === 'image' && image === undefined ? 'unknown' : state, replica, image)
  // Nothing that is pending is in that image: the journal has it already.
  journal.rename(replica.history, replica.ledger.channels.numbers())
}

/** The file is full. What was produced is written down before: the stretch that ends is whole. */
export function goOnElsewhere(
  journal: JournalPort,
  replica: Begun,
  { isInImage }: Pick<Holding<unknown>, 'isInImage'>,
): void {
  if (!replica.ledger.isFull) beginStretch(journal, replica, isInImage ? 'image' : 'unknown')
}

/**
 * A load has put another state in place. `image`: of that state; undefined: `migrate` has made it
 * of what came, so that it is in no image yet.
 */
export function beginLoaded<State>(
  journal: JournalPort,
  holding: Holding<State>,
  { meta, state }: Restored<State>,
  image: Uint8Array | undefined,
): void {
  const own = holding.isInImage ? (image ?? made(() => holding.image(meta, state))) : undefined
  journal.begin(own === undefined ? 'unknown' : 'image', meta, own)
}

/** Undefined: the state holds what no load takes either, and whoever loads is told so. */
function made(image: () => Uint8Array): Uint8Array | undefined {
  try {
    return image()
  } catch {
    return undefined
  }
}
