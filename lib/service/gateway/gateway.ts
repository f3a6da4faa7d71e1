/**
 * The local side of a service on one member: its clients' connections and its running effects. It
 * holds nothing that a failover needs.
 */

import type { EffectControl } from '../../api/effects.js'
import type { PairError } from '../../api/errors.js'
import type { Frame } from '../../api/options.js'
import type { ProblemMessages } from '../../api/problems.js'
import type { ServiceLimits } from '../../api/service.js'
import type { ServiceStatus } from '../../api/service-status.js'
import { Codec } from '../../calls/codec.js'
import type { Link, LinkHandler } from '../../calls/link.js'
import { statusIntervalMs } from '../../calls/messages.js'
import type { Timer } from '../../ports/clock.js'
import { statusOfDatabase } from '../../tables/status.js'
import { millis } from '../../util/branded.js'
import type { ParsedService } from '../definition.js'
import type { AccessMonitor } from '../replicated/atomic/draft.js'
import { bookkeepingOf } from '../replicated/bookkeeping.js'
import { InstanceCodec } from '../replicated/classes/values.js'
import type { Starts } from '../replicated/effects/starts.js'
import { refusesKeys } from '../replicated/keys.js'
import type { Awaited, Observer } from '../replicated/machine.js'
import { CallCosts } from './call-costs.js'
import { CommandNames, type ServiceNames } from './command-names.js'
import { Connection, type ConnectionOptions, type Shared } from './connection.js'
import { AnswerWaits } from './effects/answer-waits.js'
import { EffectOperations } from './effects/control.js'
import { EffectSupervisor, type RoleChange, type SupervisorOptions } from './effects/supervisor.js'
import { Backlog } from './events/backlog.js'
import { EventPolls } from './events/polls.js'
import { LiveQueries } from './live/live-queries.js'
import { createLiveSlots } from './live/live-requests.js'
import { Load } from './load/load.js'
import { QueryReads } from './reads/query-reads.js'
import { defaultRedirectMs, Redirect } from './redirect.js'
import { Slots } from './slots.js'
import { Statistics, usageOfBookkeeping } from './statistics.js'
import { type ServiceMember, Submissions } from './submissions.js'
import { KeptRetries } from './tables/kept-retries.js'
import { TableProblems } from './tables/problems.js'
import { RehearsalDriver } from './tables/rehearsal-driver.js'
import { RowWork } from './tables/row-work.js'
import { broadcast, TurnBudget } from './turn-budget.js'

/**
 * The first read budget after a takeover, about six calls. Clients resend all their calls at once, and
 * the oldest should not wait while unoptimized code reads and runs the rest.
 */
const firstReadBytes = 3_072
/** How long a refused client shows in the status, unless a slot becomes free first. */
const surplusShownMs = 60_000

export interface GatewayOptions
  extends ConnectionOptions,
    Pick<SupervisorOptions, 'guardRejections' | 'killsHung' | 'isStrict'> {
  /** Returns an ID that no other start of a member has. */
  readonly createId: () => string
  readonly redirectMs?: number
  readonly service:
    | ParsedService<unknown>
    | (ServiceNames & Pick<ParsedService<never>, 'limits' | 'effects' | 'events'>)
}

export class Gateway implements Observer {
  /** The HTTP handlers share these. */
  readonly backlog: Backlog
  readonly statistics: Statistics
  readonly load: Load
  readonly effectControl: EffectControl
  readonly rehearsal: RehearsalDriver
  /** Undefined without tables. */
  readonly rows: RowWork | undefined
  readonly #limits: ServiceLimits
  readonly #shared: Shared
  readonly #effects: EffectSupervisor
  readonly #tableProblems: TableProblems
  readonly #kept: KeptRetries
  #statusTimer: Timer | undefined
  /** The last event was the change of role in a failover. */
  #hasFailedOver = false

  constructor(member: ServiceMember, options: GatewayOptions) {
    const { clock, createId, service, redirectMs = defaultRedirectMs } = options
    const { limits } = service
    const codec = new Codec()
    const submissions = new Submissions(member, clock, createId)
    this.backlog = new Backlog(clock)
    this.statistics = new Statistics(service)
    this.load = new Load({ ...options, member })
    this.#limits = limits
    this.#tableProblems = new TableProblems(member, clock)
    this.#kept = new KeptRetries({ member, clock, codec, createId })
    const problems = this.#tableProblems
    this.rehearsal = new RehearsalDriver({ member, clock, submissions, problems })
    const budget = new TurnBudget(clock)
    const { backlog, statistics } = this
    const polls = new EventPolls({ member, submissions, clock, budget, backlog, limits })
    const sets = {
      connections: new Set<never>(),
      clients: new Slots<Connection>(options.maxClients, (each) => each.refuseAsSurplus()),
      waiting: new Set<never>(),
    }
    const parts = {
      ...options,
      member,
      codec,
      submissions,
      reads:
        'queryMode' in service && service.queryMode !== 'logged'
          ? new QueryReads({ ...options, service, member, submissions, codec })
          : undefined,
      names: new CommandNames(service, member, codec),
      statistics,
    }
    if ('queryMode' in service && service.tables)
      this.rows = new RowWork({ ...parts, service }, this.load)
    this.#shared = {
      ...parts,
      live:
        'isStrict' in service && service.isStrict
          ? new LiveQueries({ ...parts, budget })
          : undefined,
      liveSlots: createLiveSlots(codec),
      backlog,
      polls,
      // With the same budget, requests would delay the replies that free their memory.
      costs: new CallCosts(service, this.load.slowCalls),
      load: this.load,
      readBudget: new TurnBudget(clock),
      sendBudget: budget,
      waits: new AnswerWaits({ member, submissions, clock, codec }),
      longQueries: this.rows?.longQueries,
      ...sets,
      redirect: new Redirect({ clock, redirectMs, onChange: () => this.#onRedirect() }),
      callCount: 0,
      surplusAt: Number.NEGATIVE_INFINITY,
      isOverdue: false,
      isClosing: false,
    }
    this.#effects = new EffectSupervisor({
      ...options,
      ...service,
      member,
      submissions,
      codec: new InstanceCodec('classes' in service ? service.classes : undefined),
    })
    this.effectControl = new EffectOperations(this.#effects, { ...service, member, clock })
    this.#scheduleStatus()
  }

  get problems(): ProblemMessages {
    const { member, clock, clients, maxClients, surplusAt } = this.#shared
    const bookkeeping = bookkeepingOf(member.current?.state)
    const hasFullKeys =
      bookkeeping && refusesKeys(bookkeeping, { now: clock.wall(), limits: this.#limits })
    return {
      ...this.#effects.problems,
      ...this.load.problems,
      ...this.#shared.live?.problems,
      ...this.#tableProblems.problems,
      ...this.#kept.problems,
      ...this.rows?.problems,
      ...(hasFullKeys && {
        'keys-full':
          'the table of idempotency keys is full, so the callers with the most keys are refused; raise limits.keys and limits.keyBytes',
      }),
      ...(clients.size >= maxClients && {
        'clients-full': `maxClients (${maxClients}) is reached, so further connections are refused; raise it`,
        ...(clock.now() < surplusAt + surplusShownMs && {
          'clients-refused': 'a client was refused within the last minute; raise maxClients',
        }),
      }),
    }
  }

  get status(): Omit<ServiceStatus, 'acceptsClients' | 'viewers' | 'bodyBytes' | 'certificate'> {
    const { clients, maxClients, polls, live, member } = this.#shared
    const rows = member.current?.state.rows
    return {
      ...this.statistics.status,
      clients: { used: clients.size, limit: maxClients },
      shed: { ...this.load.shed },
      subscriptions: polls.subscriptionCount + (live?.followerCount ?? 0),
      ...(live && { liveLagMs: live.lagMs }),
      eventsDelivered: polls.deliveredCount,
      tables: usageOfBookkeeping(bookkeepingOf(member.current?.state), this.#limits),
      ...(rows && { database: statusOfDatabase(rows.database) }),
    }
  }

  /** Takes a new connection. A local one needs no token and does not count as a client. */
  accept(link: Link, { isLocal = false }: { readonly isLocal?: boolean } = {}): LinkHandler {
    const connection = new Connection(this.#shared, link, isLocal)
    this.#shared.connections.add(connection)
    return connection
  }

  claim(frame: Frame): Awaited | undefined {
    return this.#shared.submissions.claim(frame)
  }

  monitorFrame(root: object, frameNo: number): AccessMonitor | undefined {
    return this.#shared.reads?.monitorFrame(root, frameNo)
  }

  onChange(): void {
    this.#shared.live?.onChange()
    this.rows?.update()
  }

  onMaintenance(): void {
    this.rows?.update()
    this.#shared.live?.onReset()
    this.rows?.steps.beforeStep()
  }

  afterStep(): void {
    this.rows?.steps.afterStep()
  }

  tailRoom(): number | undefined {
    return this.#shared.member.server.secondCopy?.roomBytes
  }

  onEvents(): void {
    this.#shared.polls.onChange()
  }

  onStarted(starts: Starts): void {
    this.#effects.onStarted(starts)
  }

  onDone(ticket: string | undefined, faults: readonly PairError[]): void {
    const { waits, member, clock } = this.#shared
    if (ticket !== undefined) waits.check([ticket])
    if (member.role !== 'primary') return
    this.#kept.update()
    for (const fault of faults) clock.defer(() => member.report(fault))
  }

  /** Call after each `role` and `mode` event of the member. */
  onRoleChange(change?: RoleChange): void {
    const { submissions, polls, clock, member, redirect } = this.#shared
    if (member.server.switchover) member.server.switchover.clients = redirect
    // A takeover emits `role` and `mode` for the same state.
    const isRepeated = change === undefined && this.#hasFailedOver
    this.#hasFailedOver = change?.cause === 'takeover' && change.verdict !== undefined
    if (isRepeated) return
    this.#shared.isOverdue = false
    if (this.#hasFailedOver) this.#onFailover()
    // The new epoch would bring back the clients that have yet to hear from the new primary.
    else if (!redirect.isActive || member.role !== 'standby') this.#sendStatus()
    this.#shared.waits.checkAll()
    this.#effects.update(change)
    this.rehearsal.update()
    this.#kept.update()
    this.rows?.update()
    polls.onChange()
    this.#shared.live?.onReset()
    clock.defer(() => submissions.checkAll())
  }

  /** Sends clients to the peer. Requests that are already submitted are still answered. */
  beginClose(): void {
    this.#stopWork()
    this.#sendStatus()
  }

  close(): void {
    this.#stopWork()
    this.#statusTimer?.clear()
    this.backlog.close()
    for (const connection of this.#shared.connections) connection.drop()
  }

  #stopWork(): void {
    this.rows?.close()
    this.#shared.live?.close()
    this.#effects.close()
    this.rehearsal.close()
    this.#kept.close()
    this.#shared.isClosing = true
  }

  /** The replies to clients that have moved here already go before the status. */
  #onFailover(): void {
    const { submissions, readBudget, clock } = this.#shared
    readBudget.slowStart(firstReadBytes)
    if (submissions.bytes > 0) clock.nextTurn(() => this.#sendStatus())
    else this.#sendStatus()
  }

  /** A closing member has sent its clients away already, and a former primary leaves them with its peer. */
  #onRedirect(): void {
    if (this.#shared.member.role === 'primary' && !this.#shared.isClosing) this.#sendStatus()
  }

  #sendStatus(): void {
    broadcast(this.#shared.clock, this.#shared.connections, (each) => each.sendStatus())
  }

  #scheduleStatus(): void {
    this.#statusTimer = this.#shared.clock.setTimer(
      millis(statusIntervalMs),
      () => {
        this.#scheduleStatus()
        this.#shared.submissions.checkAll()
        this.#effects.update()
        this.rehearsal.onInterval()
        this.rows?.onInterval()
        this.#kept.update()
        this.#shared.live?.checkState()
        this.#shared.isOverdue = this.#shared.member.isOverdue === true
        broadcast(this.#shared.clock, this.#shared.connections, (each) => each.onInterval())
      },
      'periodic',
    )
  }
}
