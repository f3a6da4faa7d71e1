/** What runs in a `World`: an application, its load, and the checks that must know its state. */

import type { PairError } from '#lib/api/errors.js'
import type { App } from '#lib/api/options.js'
import type { SimMember } from '#lib/sim/member.js'
import type { MemberId } from '#lib/util/branded.js'
import type { World } from './world.js'

export interface Workload<State> {
  app(member: SimMember<State>): App<State>
  /** Whether the workload or the injected faults explain an error that a member reports. */
  isExpected(error: PairError, id: MemberId): boolean
  readonly frames?: number
  /** How often each situation of this workload has come about. */
  readonly counts?: Readonly<Record<string, number>>
  /** Everything is accepted and delivered. Read only while the members are paired. */
  readonly isDone?: boolean
  /** Checks S5 for members that are in sync. */
  compare?(primary: State, standby: State, when: string): void
  /** The final checks of a settled pair. */
  finish?(): Promise<void>
}

/** The application of a scripted test, which checks the state and the reported errors itself. */
export class CustomWorkload<State> implements Workload<State> {
  readonly accepted = new Set<number>()
  readonly #world: World<State>
  lastSeq = 0

  constructor(world: World<State>) {
    this.#world = world
  }

  app(member: SimMember<State>): App<State> {
    const app = this.#world.settings.app(member)
    const deliver = (output, context) => {
      this.#world.outputs.begun(member.name, output)
      return app.deliver?.(output, context)
    }
    return { ...app, deliver }
  }

  isExpected({ code }: PairError): boolean {
    return !code.startsWith('ERR_HOTPAIR_INVARIANT')
  }

  /** Sends `<seq>:<text>` to both members, and returns `seq`. */
  feed(text: string | number = '', seq = ++this.lastSeq): number {
    for (const { server } of this.#world.pair.members) {
      const answer = { resolve: () => this.accepted.add(seq), reject: () => {} }
      server.receive({ data: Buffer.from(`${seq}:${text}`), source: 's', seq, answer })
    }
    return seq
  }

  /** Sends `count` inputs, one every `everyMs`. */
  async stream(count: number, everyMs = 1, text = ''): Promise<void> {
    for (let sent = 0; sent < count; sent += 1) {
      this.feed(text)
      await this.#world.run(everyMs)
    }
  }
}
