/**
 * What the compiler refuses in a service with `strict` or tables. Types only.
 *
 * TypeScript types a handler's `ctx` before it looks into `effect({ … })`, or into a `run` with
 * an untyped parameter. `StrictContext` checks the arguments that are known by then. Those of a
 * returned start travel in the result's type, and `HandlerChecks` compares them afterwards.
 */

import type {
  AnyDeclarations,
  CommandContext,
  ResultOf,
  StartedEffect,
  StartOptions,
} from '../api/service.js'
import type { Frozen } from '../api/tables.js'

/** Infers the argument of each effect's `run`. */
export type InferringArgs<ArgsMap> = {
  readonly [Name in keyof ArgsMap]: Running<ArgsMap[Name]> | (() => Running<ArgsMap[Name]>)
}

interface Running<Args> {
  run(args: Args, context: never): unknown
}

/** An effect gets a copy, so the original may be read-only. */
type Accepted<Args> = Args | Frozen<Args>

type ArgsAt<ArgsMap, Name> = [ArgsMap] extends [never]
  ? unknown
  : Name extends keyof ArgsMap
    ? Accepted<ArgsMap[Name]>
    : unknown

/** What `ctx.start` returns with `strict` or tables. */
export interface StartedWith<Name extends string, Args> extends StartedEffect<Name> {
  /** Only a type. */
  readonly types?: { readonly args: Args }
}

/** The third argument of a command with `strict` or tables. */
export interface StrictContext<Of extends AnyDeclarations, ArgsMap>
  extends Omit<CommandContext<Of>, 'start'> {
  /** Like `CommandContext.start`, but `args` must suit the effect's `run`. */
  start<Name extends keyof Of['effects'] & string, const Args extends ArgsAt<ArgsMap, Name>>(
    name: Name,
    args: Args,
    options?: StartOptions,
  ): StartedWith<Name, Args>
  start<Name extends keyof Of['effects'] & string>(
    name: Name &
      (undefined extends ArgsAt<ArgsMap, Name> ? unknown : { thisEffectNeedsArguments: true }),
  ): StartedWith<Name, undefined>
}

type Unwrapped<Effect> = Effect extends () => infer Inner ? Inner : Effect
type RunArgs<Effect> = Unwrapped<Effect> extends Running<infer Args> ? Args : unknown

type MistakesIn<Result, EffectMap> = unknown extends Result
  ? never
  : Result extends PromiseLike<unknown>
    ? 'a handler must not be async; do that work in an effect'
    : Result extends StartedWith<infer Name extends keyof EffectMap & string, infer Args>
      ? unknown extends Args
        ? never
        : [Args] extends [Accepted<RunArgs<EffectMap[Name]>>]
          ? never
          : `the arguments of ctx.start do not suit effects.${Name}.run`
      : never

/**
 * Tests for identity as soon as `Name` is known. A plain condition would stay open in a generic
 * service, and refuse every handler.
 */
type IfSurely<Name, Condition, Then> =
  (<Any>() => Any extends (Name extends unknown ? [Condition] : never) ? 1 : 0) extends <
    Any,
  >() => Any extends [true] ? 1 : 0
    ? Then
    : unknown

/** No function is assignable to a string, so the compiler prints it. */
type Refusal<Name, Mistakes> = IfSurely<Name, [Mistakes] extends [never] ? false : true, Mistakes>

export type HandlerChecks<Handlers, EffectMap> = {
  readonly [Name in keyof Handlers]: Refusal<Name, MistakesIn<ResultOf<Handlers[Name]>, EffectMap>>
}

type DoneResult<Effect> =
  Unwrapped<Effect> extends { done?(...args: never): infer Result } ? Result : unknown

export type EffectChecks<EffectMap> = {
  readonly [Name in keyof EffectMap]: Refusal<
    Name,
    MistakesIn<DoneResult<EffectMap[Name]>, EffectMap>
  >
}
