/** Chooses the `StateMachine` for an application. */

import { PairError } from '../../api/errors.js'
import type { App } from '../../api/options.js'
import { tableProgramOf } from '../../api/program.js'
import { HeapMachine, type HeapOptions } from './heap-machine.js'
import { allocateMemory, RegionMachine, type StateMemory } from './region-machine.js'
import type { StateMachine } from './state-machine.js'
import { TableMachine } from './table-machine.js'

interface MachineOptions extends HeapOptions {
  readonly region?: StateMemory | undefined
}

export function createMachine<State>(
  app: App<State>,
  options: MachineOptions = {},
): StateMachine<State> {
  const tables = tableProgramOf<State>(app)
  if (app.state === undefined)
    return tables ? new TableMachine(app, tables) : new HeapMachine(app, options)
  if (options.region !== undefined) return new RegionMachine(app, options.region)
  throw new PairError('ERR_HOTPAIR_INVARIANT', 'a shared state has no region')
}

/** For a replay of frames, beside a member or without one. It has its own memory, and transfers nothing. */
export function createReplayMachine<State>(
  app: App<State>,
  options: HeapOptions = {},
): StateMachine<State> {
  return createMachine(app, { ...options, region: app.state && allocateMemory(app.state.bytes) })
}
