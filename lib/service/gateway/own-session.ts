/** Submits the gateway's own calls through the log. Unlike a client, it sends none of them again. */

import type { PairError } from '../../api/errors.js'
import { encodeCalls } from '../../calls/call-writer.js'
import type { Codec } from '../../calls/codec.js'
import { type CallsRequest, maxCallsPerMessage, requestTypes } from '../../calls/messages.js'
import type { Answer } from '../replicated/machine.js'
import type { OwnCall } from '../replicated/runners/runner.js'
import type { Submissions } from './submissions.js'

export interface SessionParts {
  readonly codec: Codec
  readonly submissions: Submissions
  readonly createId: () => string
}

export interface OwnResults {
  /** Of the first calls. The others may or may not have run. */
  readonly replies: readonly string[]
  readonly faults: readonly PairError[]
  readonly tookMs: number
}

type Place = Pick<CallsRequest, 'client' | 'session' | 'first'>

export const noResults: OwnResults = { replies: [], faults: [], tookMs: 0 }

export class OwnSession {
  readonly #parts: SessionParts
  /** Of the next call. Undefined unless the pair has answered the last ones. */
  #place: Place | undefined

  constructor(parts: SessionParts) {
    this.#parts = parts
  }

  /** Takes at least one call. One batch may run at a time. */
  submit(calls: readonly OwnCall[], onDone: (results: OwnResults) => void): void {
    const { submissions, codec } = this.#parts
    const place = this.#place
    if (place === undefined) return this.#open(calls, onDone)
    const answers: (Answer | undefined)[] = []
    const count = Math.ceil(calls.length / maxCallsPerMessage)
    let [answered, tookMs] = [0, 0]
    for (let at = 0; at < count; at += 1) {
      const from = at * maxCallsPerMessage
      const request: CallsRequest = {
        ...{ type: 'calls', ...place, unanswered: place.first, first: place.first + from },
        calls: calls.slice(from, from + maxCallsPerMessage),
      }
      const end = (answer: Answer | undefined, ms: number) => {
        answers[at] = answer
        tookMs += ms
        if (++answered === count) onDone({ ...this.#advance(place, answers), tookMs })
      }
      submissions.submit(request, Buffer.from(encodeCalls(codec, request)), {
        onAnswer: (answer, _request, measured) => end(answer, measured.tookMs),
        onLost: () => end(undefined, 0),
      })
    }
  }

  #advance(place: Place, answers: readonly (Answer | undefined)[]): Omit<OwnResults, 'tookMs'> {
    const [replies, faults]: [string[], PairError[]] = [[], []]
    for (const answer of answers) {
      if (answer?.type !== 'replies') {
        const isKnown = answer?.type === 'gap' && !answers.includes(undefined)
        this.#place = isKnown ? { ...place, first: answer.seq } : undefined
        break
      }
      replies.push(...answer.replies)
      faults.push(...answer.faults)
      this.#place = { ...place, first: place.first + replies.length }
    }
    return { replies, faults }
  }

  #open(calls: readonly OwnCall[], onDone: (results: OwnResults) => void): void {
    const { submissions, codec, createId } = this.#parts
    const client = createId()
    const data = Buffer.from(codec.messages.encode([requestTypes.open, client]))
    submissions.submit({ type: 'open', client }, data, {
      onAnswer: (answer) => {
        if (answer.type !== 'opened') return onDone(noResults)
        this.#place = { client, session: answer.session, first: 0 }
        this.submit(calls, onDone)
      },
      onLost: () => onDone(noResults),
    })
  }
}
