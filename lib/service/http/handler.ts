/** A service over HTTP, for browsers, curl and other languages (docs/WEB.md): each request from admission to answer. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { CallError, reasonOf } from '../../api/errors.js'
import type { RefusalReason } from '../../api/service-status.js'
import { maxNameLength } from '../../calls/messages.js'
import type { ServiceClient } from '../../client/client.js'
import { asUnknown, defaultTimeoutMs } from '../../client/options.js'
import { forHttp, type HttpCall, httpCall } from '../../client/pending-call.js'
import { describeValue } from '../../config/check.js'
import { parseCallTag } from '../../web/call-tag.js'
import { type Greeting, maxReleasedKeys, pairHeader, releaseHeader } from '../../web/protocol.js'
import { parseJoinTag } from '../../web/stream-protocol.js'
import { type Exposable, parseExpose, scopedKey } from '../gateway/callers.js'
import type { Backlog } from '../gateway/events/backlog.js'
import type { TopicRules } from '../gateway/events/topic-access.js'
import type { Load } from '../gateway/load/load.js'
import type { Statistics } from '../gateway/statistics.js'
import type { ServiceMember } from '../gateway/submissions.js'
import type { LongQueries } from '../gateway/tables/long-queries.js'
import { requestCost, smallBytes, type TurnBudget } from '../gateway/turn-budget.js'
import { bookkeepingOf } from '../replicated/bookkeeping.js'
import { notRepeatedError } from '../replicated/long-runs.js'
import { Abandonment } from './abandonment.js'
import { type AccessRules, admitOrigin, admitTopic, authenticate, validityOf } from './access.js'
import { type ArgsParser, decodePercent, keyOf, Parameters, readArgs } from './arguments.js'
import { type Bodies, Body, parseCost } from './bodies.js'
import { failStream, type Viewer } from './event-connection.js'
import { formatFailure, parseEventId } from './event-format.js'
import { visibleProperties } from './handler-source.js'
import type { Checked } from './json.js'
import { checkHttpOptions, checkOrigins, type HttpOptions } from './options.js'
import { isTagged, problemOf, Refusal, readerOf, respond, stringify } from './responses.js'
import { methods, type Route, type Routing, routeOf, routesOf } from './routes.js'
import { parseStreamRequest, type ServeWatch } from './shared-streams.js'
import type { LiveWatch, Viewers, WatchRequest } from './viewers.js'
import type { WebCall, WebCalls } from './web-calls.js'

/** With `next`, as in Express, it passes on the paths that are not its own. */
export type HttpHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  next?: () => void,
) => void

/** What the handlers of one member share, with the defaults of their options. */
export interface HttpTarget extends AccessRules, TopicRules {
  readonly client: Pick<ServiceClient, 'call' | 'query'>
  readonly member: Pick<ServiceMember, 'current'>
  readonly service: Exposable & Readonly<Record<'isStrict' | 'repeatLongQueries', boolean>>
  readonly lenientArguments: boolean
  readonly releaseKey: ServiceClient['releaseKey']
  readonly greeting: Greeting
  readonly viewers: Viewers
  readonly bodies: Bodies
  readonly webCalls: WebCalls
  readonly longQueries?: Pick<LongQueries, 'markRepeated'> | undefined
  readonly load: Pick<Load, 'isProgressing' | 'onSocket'>
  readonly backlog: Backlog
  readonly budget: TurnBudget
  readonly statistics: Statistics
}

type Settings = HttpTarget &
  Required<Pick<HttpOptions, 'timeoutMs' | 'requireKey'>> &
  Routing & {
    /** Only a `timeoutMs` that was given limits a long query. */
    readonly longTimeoutMs: number
    /** What each handler can see of its argument, by kind of route and name. */
    readonly visible: Readonly<Record<string, ReadonlyMap<string, Checked>>>
  }

interface SubmitOptions {
  readonly timeoutMs: number
  readonly caller: string | undefined
  idempotencyKey?: string | undefined
  [httpCall]?: HttpCall
}

const reasons: Readonly<Record<number, RefusalReason>> = {
  401: 'unauthorized',
  403: 'unauthorized',
  429: 'throttled',
  503: 'overloaded',
}

/** The same request may have been admitted at another time, or by the other member. */
const passingStatuses: readonly number[] = [408, 500, 503]
/** These too, but `hotpair/web` knows whether it has made an earlier attempt. */
const accessStatuses: readonly number[] = [401, 403, 421, 429]

/** No command has it, so the pair only looks the key up. */
const hiddenName = '\0hidden'

export function createHttpHandler(target: HttpTarget, options: HttpOptions = {}): HttpHandler {
  checkHttpOptions(options)
  const {
    caller,
    canWatch,
    origins,
    requireKey = false,
    prefix = '',
    timeoutMs = defaultTimeoutMs,
  } = options
  const settings: Settings = {
    ...target,
    ...{ caller, requireKey, prefix, timeoutMs },
    longTimeoutMs: options.timeoutMs ?? Number.POSITIVE_INFINITY,
    exposed: parseExpose(options.expose, target.service) ?? target.exposed,
    behindTlsProxy: options.behindTlsProxy ?? target.behindTlsProxy,
    lenientArguments: options.lenientArguments ?? target.lenientArguments,
    visible: {
      commands: visibleByName(target.service.commands),
      queries: visibleByName(target.service.queries),
    },
    routes: routesOf(target.service),
    origins: origins ? checkOrigins('origins', origins) : target.origins,
    canWatch: canWatch ? target.hooks.guardCanWatch(canWatch) : target.canWatch,
  }
  // Otherwise /watch/ may be a route of the application.
  const ownsWatch = settings.canWatch || settings.origins || target.service.events.size > 0
  const { isStrict } = target.service
  const owns: Readonly<Record<string, boolean>> = {
    '': false,
    watch: Boolean(ownsWatch),
    stream: Boolean(ownsWatch) || isStrict,
    live: isStrict,
  }
  return (request, response, next) => {
    target.load.onSocket(request.socket)
    const route = routeOf(request, settings)
    if (next && owns[route.kind] === false) return next()
    void new Exchange({ request, response }, route, settings).run()
  }
}

function visibleByName(handlers: ReadonlyMap<string, unknown>): ReadonlyMap<string, Checked> {
  return new Map(Array.from(handlers, ([name, handler]) => [name, visibleProperties(handler)]))
}

function notExposed(kind: 'command' | 'query', name: string): Refusal {
  const text = `the service has no exposed ${kind} ${describeValue(name)}`
  return new Refusal(404, text, 'ERR_HOTPAIR_UNKNOWN_COMMAND')
}

class Exchange {
  readonly #request: IncomingMessage
  readonly #response: ServerResponse
  readonly #route: Route
  readonly #settings: Settings
  readonly #body: Body
  #caller: string | undefined
  /** The command is not exposed, but a call with its key may have run. */
  #mayHaveRun = false
  /** Undoes `WebCalls.hold`. */
  #unhold: (() => void) | undefined

  constructor(
    { request, response }: { request: IncomingMessage; response: ServerResponse },
    route: Route,
    settings: Settings,
  ) {
    this.#request = request
    this.#response = response
    this.#route = route
    this.#settings = settings
    this.#body = new Body(settings.bodies, request, settings.timeoutMs)
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { origins, viewers, budget } = this.#settings
    const { kind } = this.#route
    try {
      const cost = requestCost + parseCost * Math.min(smallBytes, this.#body.declaredBytes || 0)
      if (budget.isSpent) await budget.take(cost)
      else budget.spend(cost)
      if (origins && admitOrigin(this.#request, this.#response, origins)) return
      this.#checkPair()
      this.#caller = await authenticate(this.#request, this.#settings)
      this.#body.caller = this.#caller
      this.#checkRoute()
      viewers.checkOpen()
      if (this.#isWatch) return await this.#watch()
      if (kind === 'stream') return await this.#stream()
      this.#succeed(await (kind === 'greeting' ? this.#greet() : this.#call(this.#name)))
    } catch (error) {
      // Anything else comes from the option `caller`, whose errors are not for clients to read.
      this.#fail(error instanceof CallError ? error : new Refusal(500, 'authentication failed'))
    } finally {
      this.#body.release()
      this.#unhold?.()
    }
  }

  get #isWatch(): boolean {
    return this.#route.kind === 'watch' || this.#route.kind === 'live'
  }

  get #name(): string {
    return decodePercent(this.#route.name, { of: 'the name in the path' })
  }

  /** Comes before authentication, because another pair would also refuse the token. */
  #checkPair(): void {
    const expected = this.#request.headers[pairHeader]
    if (expected === undefined || expected === encodeURIComponent(this.#settings.greeting.pair))
      return
    throw new Refusal(
      421,
      `this member does not belong to the pair ${describeValue(expected)}`,
      'ERR_HOTPAIR_WRONG_PAIR',
    )
  }

  #checkRoute(): void {
    const allowed = methods[this.#route.kind]
    if (allowed === undefined) {
      const paths = ['commands/NAME', 'queries/NAME', 'watch/TOPIC'].map(
        (path) => `${this.#settings.prefix}/${path}`,
      )
      throw new Refusal(404, `the paths are ${paths.join(', ')}; the option prefix moves them`)
    }
    if (allowed.includes(this.#request.method ?? '')) return
    this.#response.setHeader('allow', allowed.join(', '))
    throw new Refusal(405, `use ${allowed.join(' or ')}`)
  }

  #checkExposed(query: string): void {
    if (this.#settings.exposed?.has(query) === false) throw notExposed('query', query)
  }

  #parametersFor(name: string): Parameters {
    const { lenientArguments, visible } = this.#settings
    const { kind, search } = this.#route
    return new Parameters(search, lenientArguments ? new Set() : visible[kind]?.get(name))
  }

  #readArgs(parameters: Parameters): ArgsParser | Promise<ArgsParser> {
    const args = readArgs(this.#request, { parameters, body: this.#body })
    if (args instanceof Promise) return args.then((read) => this.#checkUnread(parameters, read))
    return this.#checkUnread(parameters, args)
  }

  #checkUnread(parameters: Parameters, args: ArgsParser): ArgsParser {
    const { caller } = this.#settings
    // Without arguments, other parameters are probably meant as such, unless `caller` may read them.
    const isGetOfQuery = this.#route.kind === 'queries' && this.#request.method === 'GET'
    if (args === undefined && (caller === undefined || isGetOfQuery)) parameters.refuseUnread()
    return args
  }

  /** Where the application answers preflights itself, it may not allow a further header. */
  get #greeting(): Greeting {
    const { greeting, origins, service } = this.#settings
    return {
      ...greeting,
      releasesKeys: origins !== undefined || !this.#request.headers.origin,
      ...(service.isStrict && { hasLive: true }),
      ...(!service.repeatLongQueries && { refusesCopies: true }),
    }
  }

  #releaseKeys(): void {
    const keys = this.#request.headers[releaseHeader]?.toString().split(' ', maxReleasedKeys)
    for (const key of keys ?? []) this.#settings.releaseKey(key, this.#caller)
  }

  get #isKeyed(): boolean {
    return this.#route.kind === 'commands' && 'idempotency-key' in this.#request.headers
  }

  async #lookUpKey(): Promise<void> {
    const { client, timeoutMs } = this.#settings
    const options = { timeoutMs, caller: this.#caller, idempotencyKey: keyOf(this.#request) }
    await client
      .call(hiddenName, undefined, { ...options, ...forHttp })
      .catch(({ outcome }: CallError) => {
        this.#mayHaveRun = outcome !== 'not-executed'
      })
  }

  /** A closing member cannot ask the pair, but has the keys up to its last frame. */
  #mayKnowKey(): boolean {
    const caller = this.#caller
    const keys = bookkeepingOf(this.#settings.member.current?.state)?.keys
    try {
      const key = keyOf(this.#request) ?? ''
      return keys?.has(caller ? scopedKey({ caller, key }) : key) !== false
    } catch {
      // No call has a malformed key.
      return false
    }
  }

  /** Whether an earlier request with this one's key may have run, in spite of `error`. */
  #isInconclusive(error: CallError): boolean {
    if (!this.#isKeyed || !(error instanceof Refusal)) return false
    if (error.code === 'ERR_HOTPAIR_CLOSED') return this.#mayKnowKey()
    const isOfAccess = accessStatuses.includes(error.status) && !isTagged(this.#request)
    return this.#mayHaveRun || isOfAccess || passingStatuses.includes(error.status)
  }

  get #webCall(): WebCall | undefined {
    const tag = parseCallTag(this.#request.headers.accept)
    return tag && { tag, caller: this.#caller }
  }

  async #greet(): Promise<string> {
    const { viewers, load, webCalls } = this.#settings
    const greeting = this.#greeting
    const probe = this.#webCall
    // The confirmation would wait behind the calls that a probe asks about.
    if (!probe || !load.isProgressing) await viewers.confirm()
    return this.#bodyOf(probe ? { ...greeting, held: webCalls.heldFor(probe) } : greeting)
  }

  /** Resolves with the body of the answer. */
  #call(name: string): Promise<string> {
    if (this.#settings.exposed?.has(name) === false) return this.#refuseHidden(name)
    const args = this.#readArgs(this.#parametersFor(name))
    return args instanceof Promise
      ? args.then((read) => this.#submit(name, read))
      : this.#submit(name, args)
  }

  async #refuseHidden(name: string): Promise<never> {
    if (this.#isKeyed) await this.#lookUpKey()
    throw notExposed(this.#route.kind === 'queries' ? 'query' : 'command', name)
  }

  #submit(name: string, args: ArgsParser): Promise<string> {
    const { client, timeoutMs, webCalls, requireKey } = this.#settings
    const isQuery = this.#route.kind === 'queries'
    const webCall = this.#webCall
    this.#unhold = webCall && webCalls.hold(webCall)
    const isNewestFirst = isQuery && !webCall && isTagged(this.#request)
    const caller = this.#caller
    const lane =
      isNewestFirst || caller !== undefined ? `${isNewestFirst} ${name}\0${caller}` : name
    const outlivesAbort = isQuery && Boolean(webCall)
    const options: SubmitOptions = {
      timeoutMs: Math.min(timeoutMs, webCall?.tag.timeoutMs ?? timeoutMs),
      caller,
    }
    const signal = this.#abandonment()
    const onLong = isQuery ? this.#onLong(options.timeoutMs, signal) : undefined
    // A computed key or a spread would cost a call into V8's runtime.
    options[httpCall] = { lane, isNewestFirst, outlivesAbort, signal, onLong }
    // An `await` here or below would keep the parsed arguments alive.
    const query = () => client.query(name, args?.(), options).then(this.#bodyOf)
    if (isQuery) return webCall ? webCalls.query(webCall, name, query) : query()
    options.idempotencyKey = keyOf(this.#request)
    if (options.idempotencyKey === undefined && requireKey)
      throw new Refusal(400, 'a command needs the header Idempotency-Key')
    this.#releaseKeys()
    return client.call(name, args?.(), options).then(this.#bodyOf)
  }

  /** See `HttpCall.onLong`. A query that starts again gets no more time. */
  #onLong(timeoutMs: number, abandonment: Abandonment | undefined): HttpCall['onLong'] {
    let isExtended = false
    return (ticket) => {
      if (this.#webCall?.tag.isRepeated) {
        if (!this.#settings.service.repeatLongQueries) return notRepeatedError()
        this.#settings.longQueries?.markRepeated(ticket)
      }
      if (isExtended) return 0
      isExtended = true
      abandonment?.watchSocket()
      const wantedMs = this.#webCall?.tag.timeoutMs ?? Number.POSITIVE_INFINITY
      return Math.min(wantedMs, this.#settings.longTimeoutMs) - timeoutMs
    }
  }

  /**
   * A web client closes a request once the other member has answered it. A member that wakes from a
   * long freeze must not run it, because the key may be forgotten by then. Any other client may
   * send a command without waiting for its answer.
   */
  #abandonment(): Abandonment | undefined {
    if (!isTagged(this.#request) && this.#route.kind !== 'queries') return undefined
    return new Abandonment(this.#response)
  }

  async #stream(): Promise<void> {
    const { viewers } = this.#settings
    const parameters = new Parameters('', undefined)
    const parse = await readArgs(this.#request, { parameters, body: this.#body })
    const wanted = parseStreamRequest(parse?.())
    if (wanted.stream !== undefined)
      return this.#succeed(this.#bodyOf(viewers.shared.remove(wanted)))
    await viewers.confirm()
    // Other middleware, such as a timeout, may have answered.
    if (!this.#response.headersSent) viewers.shared.open(viewers.connect(this.#response))
  }

  async #watchInStream(viewer: Viewer): ReturnType<ServeWatch> {
    try {
      await this.#settings.viewers.serve(viewer, await this.#admitWatch())
      return undefined
    } catch (error) {
      const known = error instanceof CallError ? error : new Refusal(500, 'the watch failed')
      return formatFailure(this.#countedProblem(known))
    }
  }

  async #watch(): Promise<void> {
    const { viewers } = this.#settings
    const tag = parseJoinTag(this.#request.headers.accept)
    // The answer does not wait for `canWatch`, because a browser has few connections.
    if (tag)
      return this.#succeed(
        this.#bodyOf(viewers.shared.join(tag, (viewer) => this.#watchInStream(viewer))),
      )
    const watch = await this.#admitWatch()
    await viewers.serve(viewers.connect(this.#response).addViewer(), watch)
  }

  #refuseBody(): void {
    if (this.#body.declaredBytes !== 0 && this.#request.httpVersionMajor === 1)
      throw new Refusal(400, 'a watch has no body; use ?args=JSON')
  }

  async #admitLive(): Promise<LiveWatch> {
    const name = this.#name
    if (name.length > maxNameLength)
      throw new Refusal(400, `a name has at most ${maxNameLength} characters`)
    this.#checkExposed(name)
    this.#refuseBody()
    const args = await this.#readArgs(this.#parametersFor(name))
    const [caller, { timeoutMs }] = [this.#caller, this.#settings]
    // The option `token` admits its tokens whatever they say.
    const validForMs = caller === undefined ? undefined : validityOf(this.#request)
    return { name, args: args?.(), caller, timeoutMs, validForMs }
  }

  async #admitWatch(): Promise<WatchRequest | LiveWatch> {
    if (this.#route.kind === 'live') return await this.#admitLive()
    const { timeoutMs } = this.#settings
    const topic = this.#name
    const parameters = this.#parametersFor(topic)
    const [name, inUrl] = [parameters.take('query'), parameters.take('lastEventId')]
    // An `EventSource` keeps its first URL, and sends later IDs in the header.
    const lastId = parseEventId(this.#request.headers['last-event-id']?.toString() ?? inUrl)
    if (topic.length > maxNameLength)
      throw new Refusal(400, `a topic has at most ${maxNameLength} characters`)
    this.#refuseBody()
    const args = await this.#readArgs(parameters)
    if (name !== undefined) this.#checkExposed(name)
    else if (args) throw new Refusal(400, 'the arguments need a query: ?query=NAME')
    await admitTopic(this.#request, { topic, caller: this.#caller }, this.#settings)
    const query = name === undefined ? undefined : { name, args: () => args?.() }
    return { topic, query, lastId, caller: this.#caller, timeoutMs }
  }

  readonly #bodyOf = (result: unknown): string => {
    try {
      return `{"result":${stringify(result, this.#request)}}`
    } catch (cause) {
      const text = `the result cannot be sent as JSON: ${reasonOf(cause)}`
      throw new CallError('ERR_HOTPAIR_RESULT', 'executed', text)
    }
  }

  #succeed(text: string): void {
    const { backlog } = this.#settings
    const isLarge = text.length > smallBytes
    if (isLarge && backlog.isFull && this.#route.kind === 'queries') {
      throw new Refusal(
        503,
        'too many bytes of results have not left yet; try again',
        'ERR_HOTPAIR_QUEUE_FULL',
      )
    }
    respond(this.#response, { status: 200, text })
    if (isLarge) backlog.add(readerOf(this.#response), text.length)
  }

  #countedProblem(error: CallError): ReturnType<typeof problemOf> {
    if (error instanceof Refusal && error.code !== 'ERR_HOTPAIR_CLOSED') {
      this.#settings.statistics.refused[reasons[error.status] ?? 'invalid'] += 1
    }
    return problemOf(this.#isInconclusive(error) ? asUnknown(error) : error, this.#request)
  }

  #fail(error: CallError): void {
    const problem = this.#countedProblem(error)
    if (!this.#isWatch || !failStream(this.#response, problem)) respond(this.#response, problem)
  }
}
