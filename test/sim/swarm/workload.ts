/**
 * The log workload: numbered sources, and an application whose state lists every processed input.
 * From that log it checks inputs, timers, states and the exact output of each channel.
 */

import type { PairError } from '#lib/api/errors.js'
import type { App } from '#lib/api/options.js'
import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import { InputCheck, type Line } from '../check/inputs.js'
import { hasAsked } from '../check/roles.js'
import { checkFinalStates, checkLogs } from '../check/state.js'
import { checkTimers } from '../check/timers.js'
import { streamOf } from '../random.js'
import type { Workload } from '../workload.js'
import type { World } from '../world.js'
import { framesOf, logOf, makeApp, type State } from './app.js'
import { Feeder } from './feeder.js'
import { Inputs, idOf } from './order.js'
import { breakSide, isSideBroken, makeSharedApp } from './shared-app.js'

export class LogWorkload implements Workload<State> {
  readonly inputs: Inputs
  readonly feeder: Feeder
  readonly #world: World<State>
  readonly #check: InputCheck

  constructor(world: World<State>) {
    const { settings, pair, clock } = world
    const sides = streamOf(settings.seed, 'sides')
    this.#world = world
    this.#check = new InputCheck(world)
    this.inputs = new Inputs(settings)
    this.feeder = new Feeder(pair, settings, this.inputs, this.#check)
    world.on('takeover', (member) => this.#checkTakeover(member))
    world.on('event', (member, event) => {
      if (event.type !== 'role') return
      if (event.role === 'primary') this.#onPrimary(member, event)
      const isTransfer = event.role === 'loading' && settings.isShared
      if (isTransfer && world.isFeeding) breakSide(pair, clock, sides)
    })
  }

  get frames(): number {
    const frameNo = this.#world.pair.primary?.server.current?.frameNo ?? 0
    return Math.max(frameNo, this.#check.accepted.size)
  }

  get isDone(): boolean {
    const { primary, members } = this.#world.pair
    // A pending step-down request will still be obeyed, and a claim may still be granted.
    if (members.some(({ state }) => hasAsked(state))) return false
    return this.feeder.isDone && primary.server.counts.pending === 0
  }

  app(member: SimMember<State>): App<State> {
    const make = this.#world.settings.isShared ? makeSharedApp : makeApp
    return make(this.#world, this.inputs, member)
  }

  isExpected(error: PairError, id: MemberId): boolean {
    const { settings, alarms } = this.#world
    if (error.code === 'ERR_HOTPAIR_DELIVER') return alarms.takeFailure('delivery', id)
    const expected = {
      // The ports of a dead unit stay bound for longer than the server retries silently.
      ERR_HOTPAIR_ADDRESS_IN_USE: settings.portsMs > 250,
      ERR_HOTPAIR_LOAD: settings.corruptChunks + settings.failedRestores > 0,
      ERR_HOTPAIR_STATE: settings.poisons + settings.failedRestores > 0,
      ERR_HOTPAIR_FOLDER: settings.hasFolder,
      ERR_HOTPAIR_PROCESS_THREW: settings.throws > 0,
      ERR_HOTPAIR_DIVERGED: settings.diverges > 0,
      ERR_HOTPAIR_SUSPECT: settings.onSuspect === 'halt',
    }
    return expected[error.code] || (settings.isShared && isSideBroken(error))
  }

  compare(primary: State, standby: State, when: string): void {
    checkLogs(this.#world.findings, primary, standby, when)
  }

  async finish(): Promise<void> {
    await this.#world.run(2 * this.#world.settings.windowMs)
    this.checkEnd()
  }

  /** The pair has settled, and has had no fault since. */
  checkEnd(): void {
    const world = this.#world
    const { pair, findings, outputs, sink } = world
    if (!world.isSettled) {
      return findings.report('S6', `the pair broke up without a fault: ${world.describe()}`)
    }
    const line = this.#lineOf(pair.primary)
    const standby = world.stateOf(pair.member(peerOf(pair.primary.id)))
    if (!line || !standby) return findings.report('S5', 'a paired member has no state')
    const living = pair.members.map(({ name }) => name)
    checkFinalStates(findings, world.stateOf(), standby)
    this.#check.atEnd(line, this.inputs, living)
    checkTimers(findings, line.log, this.inputs)
    outputs.atEnd(line, this.inputs, sink.streams)
  }

  /** In any outcome, a primary of the first history must hold every input accepted in it. */
  checkPrimary(): void {
    const { primary } = this.#world.pair
    const line = this.#lineOf(primary)
    if (primary === undefined || line === undefined) return
    if (!this.#world.outputs.isFirst(line.history)) return
    this.#check.atEnd(line, this.inputs, [])
    this.#world.outputs.isHeldBy(line, this.inputs, primary.name)
    this.#world.outputs.checkRepeats()
  }

  /** An empty member may start a new history if no other holds a state. */
  #onPrimary(member: SimMember<State>, { from, cause, history, epoch }): void {
    this.#check.becamePrimary(epoch)
    const isLeft = this.#world.pair.members.some((one) => one !== member && one.server.current)
    if (from === 'starting' && cause !== 'recovered' && !isLeft && this.#world.outputs.hasBegun) {
      this.#world.outputs.allowed += 1
      this.#check.historyEnds()
    }
    this.#world.outputs.becamePrimary(String(history), member.name)
  }

  /** A new primary must hold everything that the former primary accepted or started to send. */
  #checkTakeover(member: SimMember<State>): void {
    const line = this.#lineOf(member)
    if (line === undefined) return
    this.#check.areHeldBy(line, `${member.name}, which takes over`)
    this.#world.outputs.isHeldBy(line, this.inputs, member.name)
  }

  #lineOf(member: SimMember<State> | undefined): Line | undefined {
    const state = member?.server.current?.state
    if (member === undefined || state === undefined || !('history' in member.state))
      return undefined
    const history = String(member.state.history)
    const indexOf = (source: string) => this.feeder.sources.findIndex(({ name }) => name === source)
    const listed = this.#world.settings.onSuspect === 'skip' ? member.server.skipped : []
    const skipped = listed.map(({ source, seq }) => idOf({ source: indexOf(source), seq }))
    return { history, log: logOf(state), frames: framesOf(state), skipped }
  }
}
