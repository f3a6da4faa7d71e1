/**
 * The versions of the simulated service. Each runs the calls of `../../service/ledger.ts`, with timers
 * and outputs. Some charge a fee, which is in the reply and in the state, so that the clients can tell
 * whether the state that survives is the one that answered them.
 */

import { event } from 'hotpair/service'
import type { ProcessContext } from '#lib/api/options.js'
import { parseService } from '#lib/service/definition.js'
import { wrappedHandler } from '#lib/service/fingerprint.js'
import type { State } from './judge.js'
import { charge, checkout } from './orders.js'
import { slotCount } from './readers.js'

export interface Release {
  /** The fee of the call at this position in the ledger, from 0 to 9. */
  readonly fee?: (position: number) => number
  /** The fee changes the outputs too. */
  readonly altersOutputs?: boolean
  /** The command's name, if it is not `append`. */
  readonly command?: string
  readonly version?: string
}

export const releases = {
  first: {},
  refactored: {},
  renamed: { command: 'add' },
  migrated: { version: '2' },
  'fee-always': { fee: () => 1 },
  'fee-rarely': { fee: (position) => (position % 23 === 0 ? 2 : 0) },
  'fee-in-outputs': { fee: (position) => (position % 5 === 0 ? 3 : 0), altersOutputs: true },
  'fee-migrated': { fee: () => 4, version: '3', command: 'add' },
} as const satisfies Record<string, Release>

export type ReleaseName = keyof typeof releases

interface Parts {
  readonly init: () => State
  /** `input` is undefined for a timer. */
  readonly process: (state: State, input: string | undefined, ctx: ProcessContext, salt?) => void
  readonly isTight: boolean
  readonly canMigrate: boolean
  readonly hasOrders?: boolean
  readonly isStrict?: boolean
  readonly moreCommands?: object
}

export function serviceOf(
  name: ReleaseName,
  { init, process, isTight, canMigrate, hasOrders, isStrict, moreCommands }: Parts,
) {
  const { fee: feeAt, altersOutputs, command = 'append' }: Release = releases[name]
  const append = (state, id, ctx) => {
    const fee = feeAt?.(state.calls + 1) ?? 0
    process(state, id, ctx, altersOutputs ? fee : 0)
    ctx.publish('ids', id)
    state.calls += 1
    state.slots?.set(state.calls % slotCount, { position: state.calls, id })
    if (fee === 0) return state.calls
    state.fees = (state.fees ?? '').padEnd(state.calls - 1, '0') + fee
    return { position: state.calls, fee }
  }
  return parseService({
    init: () => ({ ...init(), calls: 0, ...(isStrict && { slots: new Map() }) }),
    ...(isStrict && { strict: true, events: { ids: event() } }),
    // The fingerprint is made of the handlers' text, which is the same in all of these.
    commands: {
      [command]: Object.assign(append, { [wrappedHandler]: new Function(`// ${name}`) }),
      ...(hasOrders && { checkout }),
      ...moreCommands,
    },
    ...(hasOrders && { atomic: true, effects: { charge } }),
    ...(command !== 'append' && { renamed: { append: command } }),
    ...(canMigrate && { migrate: (state) => state }),
    queries: {
      length: ({ calls }) => calls,
      ...(isStrict && { slot: ({ slots }, slot) => slots.get(slot) }),
    },
    onMessage: (state, { topic }, ctx) => process(state, topic, ctx),
    onTimer: (state, _timer, ctx) => process(state, undefined, ctx),
    // The world replaces it with that of each member.
    deliver: () => {},
    limits: isTight ? { sessions: 5, replyBytes: 1_024 } : {},
  })
}
