/**
 * The chain workload: an application or service whose state is a hash chain over all frames, and its
 * clients. `Judge` remembers every link that any member has computed, so it can list the inputs in a
 * state without trusting that member.
 */

import type { PairError } from '#lib/api/errors.js'
import type { App, Output, ProcessContext } from '#lib/api/options.js'
import { sharedState } from '#lib/api/shared-state.js'
import type { Timer } from '#lib/ports/clock.js'
import { defaultRedirectMs } from '#lib/service/gateway/redirect.js'
import type { SimMember } from '#lib/sim/member.js'
import { ClientNetwork } from '#lib/testing/client-network.js'
import { type MemberId, millis } from '#lib/util/branded.js'
import { streamOf } from '../random.js'
import { Auditors } from '../tables/auditors.js'
import { TableCheck, withSlowMaintenance } from '../tables/check.js'
import { hasImports, Importer } from '../tables/importer.js'
import { LongRunCheck } from '../tables/long-runs.js'
import { repeatsLongQueries, tableReleases, tableServiceOf } from '../tables/service.js'
import type { Workload } from '../workload.js'
import type { World } from '../world.js'
import { BrokerMessages, BrokerStream } from './broker.js'
import { type Load, ServiceClients, Source } from './clients.js'
import type { State } from './judge.js'
import { Orders } from './orders.js'
import { Quotes, quoteCommands } from './quotes.js'
import { Readers } from './readers.js'
import { type ReleaseName, serviceOf } from './releases.js'

const numbers = { count: 0, hash: 0, now: 0, timersSet: 0, timersFired: 0 }
const layout = sharedState({
  count: 'u32',
  hash: 'u32',
  now: 'f64',
  timersSet: 'u32',
  timersFired: 'u32',
})

export class ChainWorkload implements Workload<State> {
  readonly clients: ServiceClients | undefined
  readonly quotes: Quotes | undefined
  readonly readers: Readers | undefined
  readonly tables: TableCheck | undefined
  readonly firstRelease: ReleaseName
  promotions = 0
  /** The clients send nothing new, and the sources do not resend. */
  isIdle = false
  onPromotion: (member: SimMember<State>) => void = () => {}
  readonly #longRuns = new LongRunCheck()
  readonly #world: World<State>
  readonly #random: () => number
  readonly #loads: readonly Load[]
  /** The latest primary, and the epoch in which it took the role. */
  #primary = ''
  #epoch = 0
  #hasPrimarySent = false
  #paceMs: number
  #feedTimer: Timer

  constructor(world: World<State>) {
    const { seed, kind, hasOrders, broker, hiddenInput, tables } = world.settings
    const effects = { charge: (id, context) => orders.provide(id, context) }
    const create = (Class, use: string) => new Class(world, streamOf(seed, use))
    this.#world = world
    this.#random = streamOf(seed, 'pace')
    this.tables = tables && new TableCheck(world)
    this.firstRelease = tables === 'always' ? 'tables' : 'first'
    const options = { seed, effects, redirectMs: seed % 4 === 0 ? 0 : defaultRedirectMs }
    world.network = new ClientNetwork(this.service(this.firstRelease, 'a'), options)
    world.network.services.b = this.service(this.firstRelease, 'b')
    const isService = kind === 'service'
    this.clients = isService ? create(ServiceClients, 'clients') : undefined
    const clients = isService ? [this.clients] : [0, 1].map((index) => new Source(world, index))
    const orders = isService && hasOrders && create(Orders, 'orders')
    const connector =
      broker && create(broker === 'stream' ? BrokerStream : BrokerMessages, 'broker')
    this.quotes = hiddenInput && create(Quotes, 'quotes')
    this.readers = world.settings.isStrict ? create(Readers, 'readers') : undefined
    const auditors = tables && create(Auditors, 'auditors')
    const importer = tables && hasImports(world.settings) && create(Importer, 'importer')
    const others = [orders, connector, this.quotes, this.readers, auditors, importer]
    this.#loads = [...clients, ...others].filter(Boolean)
    world.on('event', (member, event) => {
      if (event.type === 'mode') this.#onMode(member, event)
      if (event.type === 'role') this.#onRole(member, event)
    })
    this.paceMs = world.settings.paceMs
  }

  /** The mean time between two inputs of a source, from now on. */
  set paceMs(ms: number) {
    this.#paceMs = ms
    this.#feedTimer?.clear()
    this.#feed()
  }

  get frames(): number {
    return this.#world.judge.acceptedCount
  }

  get isDone(): boolean {
    const { timersFired, timersSet } = this.#world.stateOf()
    const isDelivered = ({ server: { counts } }) => counts.unsent + counts.lag === 0
    if (timersFired < timersSet || !this.#world.pair.members.every(isDelivered)) return false
    // The last timer's frame may still be on its way to the standby.
    const lacksTimer = (member) => this.#world.stateOf(member)?.timersFired < timersFired
    if (this.#world.pair.members.some(lacksTimer)) return false
    return this.#loads.every((load) => load.isDone)
  }

  /** Which other errors are expected depends on the faults, so `FaultCheck` judges them. */
  isExpected({ code }: PairError): boolean {
    return !code.startsWith('ERR_HOTPAIR_INVARIANT')
  }

  compare(primary: State, standby: State, when: string): void {
    this.#world.judge.compare(primary, standby, when)
    this.tables?.sample()
  }

  async finish(): Promise<void> {
    const world = this.#world
    const { judge, settings, pair } = world
    // The subscriber's last poll is answered.
    if (settings.kind === 'service') await world.run(2_500)
    // A repair may be due later.
    const isRepaired = ({ server }) => server.standby.verification.divergence.found === undefined
    await world.until(() => pair.isPaired && pair.members.every(isRepaired), 60_000)
    // A row is due only once the wall clock has caught up with pair time.
    if (this.tables?.hasHolds) await world.run(Math.abs(settings.wallA - settings.wallB))
    await this.tables?.finish()
    this.tables?.checkStock()
    this.tables?.checkHolds()
    const states = pair.members.flatMap((member) => world.stateOf(member) ?? [])
    judge.atEnd(states, settings.kind === 'service', world.sink.streams)
    // The clients' records cannot tell which of two states has answered.
    if (judge.setbacks > 0) return
    const inputs = judge.inputsOf(states[0])
    for (const text of this.#loads.flatMap((load) => load.check(inputs, states[0])))
      judge.report('S2', text)
  }

  app(member: SimMember<State>): App<State> {
    const deliver = (output: Output) => this.#deliver(output, member)
    if (this.tables) return { ...withSlowMaintenance(this.#world, member, this.tables), deliver }
    if (this.#world.settings.kind === 'service')
      return { ...this.#world.network.appOf(member), deliver }
    const common = {
      process: (state: State, { timer, source, seq, topic }, ctx: ProcessContext) =>
        this.#process(state, timer === undefined ? (topic ?? `${source} ${seq}`) : undefined, ctx),
      deliver,
    }
    const init = () => ({ ...numbers })
    const converted = {
      snapshot: (state: State) => JSON.stringify(state),
      restore: (data: unknown) => JSON.parse(String(data)),
    }
    const { kind } = this.#world.settings
    if (kind === 'shared') return { ...common, state: layout }
    return { ...common, init, ...(kind === 'converted' && converted) }
  }

  service(name: ReleaseName, id: MemberId, format = 1) {
    const { isTight, deploys: canMigrate, hasOrders, isStrict } = this.#world.settings
    const process = this.#process.bind(this)
    if (name in tableReleases) {
      const report = (text: string) => this.#world.judge.report('S5', text)
      // A pass over 520 rows takes three steps of maintenance.
      const stockRows = canMigrate ? 520 : 20
      return tableServiceOf(name, {
        repeatLongQueries: repeatsLongQueries(this.#world.settings),
        onLongRun: (ms) => this.#longRuns.onRun(this.#world, id, ms),
        hasImports: hasImports(this.#world.settings),
        stockRows,
        format,
        isTight,
        process,
        random: this.#random,
        report,
        sleep: (ms) => new Promise((resolve) => this.#world.clock.setTimer(ms, resolve)),
      })
    }
    return serviceOf(name, {
      init: () => ({ ...numbers }),
      process,
      isTight,
      canMigrate,
      hasOrders,
      isStrict,
      moreCommands:
        this.#world.settings.hiddenInput && quoteCommands(() => this.quotes.priceAt(id)),
    })
  }

  /** `input` is undefined for a timer. */
  #process(state: State, input: string | undefined, ctx: ProcessContext, salt = 0): void {
    const { judge, clock } = this.#world
    const before = { count: state.count, hash: state.hash }
    if (ctx.now < state.now) judge.report('S5', 'pair time went back')
    if (ctx.now > clock.wall() + 3_000) judge.report('S5', 'pair time jumped ahead')
    state.count += 1
    state.now = ctx.now
    state.hash = (Math.imul(state.hash, 31) + ctx.random() * 2 ** 32 + ctx.now + salt) >>> 0
    for (const letter of input ?? '')
      state.hash = (Math.imul(state.hash, 31) + letter.charCodeAt(0)) >>> 0
    if (input === undefined) state.timersFired += 1
    else if (state.count % 16 === 0) {
      state.timersSet += 1
      ctx.setTimer(`timer ${state.count}`, state.hash % 400)
    }
    ctx.send(Buffer.from(judge.processed(before, state, input)), {
      channel: `channel ${state.count % 2}`,
    })
  }

  #feed(): void {
    this.#feedTimer = this.#world.clock.setTimer(millis(this.#paceMs * 2 * this.#random()), () => {
      for (const load of this.isIdle ? [] : this.#loads) load.feed()
      this.#noteOverflows()
      this.#feed()
    })
  }

  /** A burst can overflow the small queue of a working disk, which then counts as failing. */
  #noteOverflows(): void {
    for (const { id, server } of this.#world.pair.members) {
      const isOverflowing = server.storage?.log.failure === 'the disk is too slow'
      if (isOverflowing) this.#world.judge.excuses.onDiskFault(id, 0)
    }
  }

  #deliver(output: Output, member: SimMember<State>): Promise<void> {
    // With two copies, a primary also takes the role back by pairing with the other disk.
    const isPairing = member.state.twoCopies && member.state.mode !== 'solo'
    if (isPairing && this.#isEpochUnused) this.#onReturn(member, output.epoch)
    const isReplaced = output.epoch < this.#epoch && member.name !== this.#primary
    this.#hasPrimarySent ||= member.name === this.#primary
    this.#world.judge.sent(output)
    if (!isReplaced) this.#world.judge.sentIn(member.state.history, output)
    this.#world.emit('output', output)
    if (isReplaced) this.#world.judge.sentByReplaced(member.name, output)
    return this.#world.sink.deliver(output, member)
  }

  /** The last primary's process has ended before it sent anything. */
  get #isEpochUnused(): boolean {
    const hasEnded = this.#world.pair.members.every((each) => each.name !== this.#primary)
    return hasEnded && !this.#hasPrimarySent
  }

  #onReturn(member: SimMember<State>, epoch: number): void {
    this.#onRole(member, { role: 'primary', cause: 'solo', epoch, history: member.state.history })
  }

  #onMode(member: SimMember<State>, { mode, epoch }): void {
    const { id, name } = member
    // A replaced primary that goes solo has taken the role back.
    if (mode === 'solo' && name !== this.#primary && (epoch > this.#epoch || this.#isEpochUnused))
      this.#onReturn(member, epoch)
    if (name === this.#primary) this.#world.judge.holders = mode === 'solo' ? [id] : ['a', 'b']
  }

  #onRole(member: SimMember<State>, { role, cause, epoch, history }): void {
    const { id, name } = member
    const state = this.#world.stateOf(member)
    if (role !== 'primary' || state === undefined) return
    // A hand-over can reach a stalled member after its sender has taken the role back. That
    // primary is paired, so it commits nothing before it learns of the later epoch.
    if (cause === 'switchover' && epoch < this.#epoch) return
    // With two copies, so can a grant after its peer was elected. S13 checks that it commits nothing.
    if (member.state.twoCopies && cause !== 'solo' && epoch < this.#epoch) return
    if (member.state.twoCopies && cause === 'recovered') this.#world.judge.onElection(state)
    this.#epoch = epoch
    this.#primary = name
    this.#hasPrimarySent = false
    this.promotions += 1
    this.#world.lastPrimary = id
    this.onPromotion(member)
    this.quotes?.onPrimary(state, cause)
    const altered = this.#loads.flatMap((load) => load.alteredIn?.(state) ?? [])
    const isNew = this.#world.judge.becamePrimary({ name, state, history, cause, altered })
    for (const load of this.#loads)
      load.onPromotion(() => this.#world.judge.inputsOf(state), isNew, altered)
  }
}
