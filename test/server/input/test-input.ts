/** The input that the tests of the input stage share. */

import type { Received } from '#lib/api/member.js'
import type { Input } from '#lib/server/input/queue.js'

/** An input that records its answers. */
export class TestInput implements Input {
  readonly data: Uint8Array
  readonly source: string | undefined
  readonly seq: number
  readonly answers: (Received | Error)[] = []
  readonly answer = {
    resolve: (received: Received): void => {
      this.answers.push(received)
    },
    reject: (error: Error): void => {
      this.answers.push(error)
    },
  }

  constructor(source: string | undefined, seq: number, size = 8) {
    this.source = source
    this.seq = seq
    this.data = new Uint8Array(size)
  }
}
