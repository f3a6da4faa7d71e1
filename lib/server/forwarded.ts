/**
 * Inputs that only the other member was given, and has forwarded to this primary.
 */

import { InputError } from '../api/errors.js'
import type { Message } from '../wire/message.js'
import type { Ruling } from './ruling.js'

type Forwarded = Extract<Message, { type: 'forward' }>

/** `refuse`: answers the other member, which keeps its copy until it hears of it. */
export function takeForwarded<State>(
  ruling: Ruling<State>,
  { source, seq, data }: Forwarded,
  refuse: (message: Message) => void,
): void {
  if (!ruling.isRuling) return
  const reject = (error: Error) => {
    // Only a gap is the sender's to mend; for anything else the other member keeps its copy.
    if (!(error instanceof InputError) || error.expectedSeq === undefined) return
    const { code, expectedSeq: expected } = error
    refuse({ type: 'refuse-forward', source, seq, code, expected })
  }
  const answer = { resolve: () => {}, reject }
  ruling.take({ data: new Uint8Array(data), source, seq, answer })
}
