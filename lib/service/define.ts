/** `defineService` and `table`, which infer the types of a service. */

import type {
  CommandContext,
  Declarations,
  QueryContext,
  Service,
  Testable,
  TestContext,
} from '../api/service.js'
import type { TableDeclaration, TableKey, TableOptions } from '../api/tables.js'
import { type AnyService, type Commands, parseService, type Queries } from './definition.js'
import type { Effects } from './effect-definition.js'
import { callerOf, setSourceFile } from './fingerprint.js'

/** The handlers' types may depend only on the names of the effects, whose `done` is a handler too. */
type ContextOf<Errors, Events, EffectName extends string> = CommandContext<
  Declarations<Errors, Events, Readonly<Record<EffectName, unknown>>>
>

/** As the default of `EffectMap` itself, this would leave effects untyped under TypeScript 5. */
type EffectsOrDefault<EffectMap> = string extends keyof EffectMap
  ? unknown extends EffectMap[keyof EffectMap]
    ? Declarations['effects']
    : EffectMap
  : EffectMap

/**
 * Validates a service and infers its types. Pass the result to `openService`, and its type to
 * `connect`.
 *
 * @throws ConfigError
 */
export function defineService<
  State,
  CommandMap extends Commands<State, ContextOf<Errors, Events, EffectName>>,
  QueryMap extends Queries<State, QueryContext<Declarations<Errors>>> = Record<never, never>,
  Errors extends Declarations['errors'] = Declarations['errors'],
  Events extends Declarations['events'] = Declarations['events'],
  EffectName extends string = string,
  EffectMap = Readonly<Record<string, unknown>>,
>(
  service: Service<
    State,
    CommandMap & Commands<State, ContextOf<Errors, Events, EffectName>>,
    QueryMap & Queries<State, QueryContext<Declarations<Errors>>>,
    Declarations<
      Errors,
      Events,
      EffectMap &
        Record<EffectName, unknown> &
        Effects<State, ContextOf<Errors, Events, EffectName>>
    >,
    ContextOf<Errors, Events, EffectName>
  >,
): Service<
  State,
  Testable<CommandMap> & CommandMap,
  Testable<QueryMap> & QueryMap,
  Declarations<Errors, Events, EffectsOrDefault<EffectMap>>,
  TestContext
>
export function defineService<State>(service: AnyService<State>): AnyService<State> {
  parseService(service)
  setSourceFile(service, callerOf(defineService))
  return service
}

/** Declares one of a service's `tables`. `defineService` validates the options. */
export function table<Row = unknown, Key extends TableKey = TableKey>(
  options?: TableOptions<Row, Key>,
): TableDeclaration<Row, Key>
export function table(options: TableOptions = {}): TableDeclaration {
  return options
}
