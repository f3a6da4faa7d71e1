/** Presents a service as an ordinary application, which a member can run. */

import { PairError } from '../api/errors.js'
import type { PlainApp, ProcessContext } from '../api/options.js'
import { nameOfCall, type Program, program, type WithProgram } from '../api/program.js'
import { outsideRequests } from '../runtime/async-context.js'
import {
  type Announcing,
  announcements,
  FrameContext,
  type SkipAware,
  skipFrame,
} from '../server/replica/application.js'
import { namesOfSchema } from '../tables/versions.js'
import type { ParsedService } from './definition.js'
import { digestOfHook, fingerprintOf } from './fingerprint.js'
import { bookkeepingOf, createBookkeeping } from './replicated/bookkeeping.js'
import { StateClasses } from './replicated/classes/state-classes.js'
import type { ServiceState } from './replicated/handlers.js'
import { Machine, type Observer } from './replicated/machine.js'
import { announcementFor, newestRulesOf } from './replicated/rules.js'
import { ServiceShapes } from './replicated/state-shape.js'
import { callsOf } from './replicated/suspect-calls.js'
import { heapTableHost, ServiceTables, type TableHost } from './table-app/program.js'

interface AppOptions {
  /** The fingerprint. */
  readonly code?: string | undefined
  readonly host?: TableHost
}

/** Without an observer the service answers nobody, which is enough for a replay. */
export function appOf<State>(
  service: ParsedService<State>,
  observer?: Observer,
  { code = fingerprintOf(service.hooks, false), host = heapTableHost }: AppOptions = {},
): PlainApp<ServiceState<State>> &
  SkipAware<ServiceState<State>> &
  Announcing<ServiceState<State>> &
  WithProgram {
  const { hooks } = service
  const { snapshot, restore, migrate, deliver, deliverBatch, wasReceived, prepare } = hooks
  const machine = new Machine(service, observer)
  const rows =
    service.tables &&
    new ServiceTables({
      ...service.tables,
      service,
      code,
      host,
      migrateDigest: digestOfHook(migrate),
    })
  const classes = new StateClasses(service.classes)
  const rules = {
    version: newestRulesOf(service),
    compatibility: service.compatibility,
    hasEffects: service.effects.size > 0,
  }
  return {
    [program]: {
      ...programOf(service, code),
      shapes: new ServiceShapes(hooks, code, service.classes),
      classes,
      tables: rows,
    },
    init: () =>
      rows
        ? partsOf(rows.init())
        : { state: classes.checkNew(checkInitial(hooks.init())), tables: createBookkeeping() },
    process: outsideRequests((root, frame, ctx) => machine.process(root, frame, contextOf(ctx))),
    [skipFrame]: (root, frame, ctx) => machine.skip(root, frame, contextOf(ctx)),
    [announcements]: {
      next: (root, info) =>
        announcementFor(bookkeepingOf(root), info, rules) ?? rows?.urgentStep(root),
      newest: (root) => (bookkeepingOf(root).rules === undefined ? 1 : rules.version),
    },
    replicateGlobals: service.replicatesGlobals,
    deliver: deliver ? outsideRequests(deliver.bind(hooks)) : refuseOutput,
    ...(deliverBatch && { deliverBatch: outsideRequests(deliverBatch.bind(hooks)) }),
    ...(wasReceived && { wasReceived: outsideRequests(wasReceived.bind(hooks)) }),
    ...(prepare && { prepare: prepare.bind(hooks) }),
    ...(snapshot &&
      restore && {
        snapshot: ({ state, tables }) => ({
          state: checkResult(snapshot.call(hooks, state)),
          tables,
        }),
        restore: (data) => {
          const { state, tables } = partsOf(data)
          return { state: checkResult(restore.call(hooks, state)), tables }
        },
      }),
    ...(service.classes && {
      snapshot: (root) => classes.snapshot(root),
      restore: (data) => partsOf(classes.restore(partsOf(data))),
    }),
    ...(migrate && {
      migrate: (data, fromVersion) => {
        const { tables } = partsOf(data)
        if (!tables?.sessions) throw new Error('that version is not a service')
        const run = (state: unknown) => checkResult(migrate.call(hooks, state, fromVersion))
        return { state: classes.migrate(partsOf(data), run), tables }
      },
    }),
  }
}

function partsOf(data: unknown): ServiceState<never> {
  // Every version of a service has a state of this shape.
  return data as ServiceState<never>
}

function programOf<State>(
  { commands, queries, effects, isStrict, tables }: ParsedService<State>,
  code: string,
): Omit<Program, 'shapes'> {
  return {
    code,
    isStrict,
    names: [
      ...Array.from(commands.keys(), (name) => nameOfCall('command', name)),
      ...Array.from(queries.keys(), (name) => nameOfCall('query', name)),
      ...Array.from(effects.keys(), (name) => nameOfCall('effect', name)),
      ...(tables ? namesOfSchema(tables.schema) : []),
    ],
    calls: callsOf({ commands, queries }),
  }
}

/** A service with `onMessage` may send without `deliver`, because it expects a connector. */
function refuseOutput(): never {
  throw new Error(
    'the service has no deliver, and the member has neither batchOutputs nor a connector with an output',
  )
}

/** Commands change the state in place, so a primitive or a promise could never change. */
function checkInitial<State>(state: State): State {
  if (typeof state === 'object' && state !== null) return checkResult(state)
  throw new TypeError('it must return an object, such as { count: 0 }')
}

function checkResult<Result>(result: Result): Result {
  if (result !== undefined && !(result instanceof Promise)) return result
  // An unhandled rejection would end the process.
  if (result instanceof Promise) result.catch(() => {})
  throw new TypeError('it must return its result synchronously')
}

function contextOf(ctx: ProcessContext): FrameContext {
  if (ctx instanceof FrameContext) return ctx
  throw new PairError('ERR_HOTPAIR_INVARIANT', 'a service needs the context of a member')
}
