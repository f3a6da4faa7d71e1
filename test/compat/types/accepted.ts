/**
 * The accepted differences between the types of a release and those of this build. A pattern matches a
 * whole name: the release, the way to the type, and the kind of use in uses.ts.
 * test/kept/programs/0.5.0.ts has the programs that contradict those of 0.4.0.
 */
export const accepted: readonly (readonly [pattern: RegExp, reason: string])[] = [
  [/\S+ (ErrorCode|ProblemKind|OperatorAct\.what): read/, 'A release may add codes and kinds.'],
  [
    /\S+ typeof errorCodes(: (build|Partial|Readonly)|\.\w+: (build|read))/,
    'A release may add codes, and reword their descriptions.',
  ],
  [
    /\S+ OperatorClient: (keyof|Readonly)/,
    'A class with private fields cannot be implemented, so it may gain methods.',
  ],
  [
    /0\.4\.0 (Caller|ServiceLimits)(: (Partial|Readonly)|\.(watch|isError|effects|effectBytes): (build|read|test))/,
    'These members were optional and untyped in 0.4.0. Programs of 0.3.0 and 0.5.0 need them required and typed.',
  ],
  [
    /0\.4\.0 (OrderedRows|ReadonlyTable|Table|TableIndex): keyof/,
    'Programs of 0.5.0 call `page` and `count` on these.',
  ],
  [/0\.4\.0 Service\.limits: keyof/, 'Programs of 0.5.0 need the key `timers`.'],
  [
    /0\.4\.0 typeof shop\.((atomic|onTimer\(2\)\.(clone|error|start)): (typed|implement)|atomic\(\d\): read)/,
    'Programs of 0.3.0 and 0.5.0 read `atomic` as a boolean, and call these optional methods without a check.',
  ],
  [
    /0\.5\.0 (.*\.compatibility: typed|typeof defineService\(0\)\.compatibility: read)/,
    "`defineService` takes '0.4' too. Elsewhere only `any` takes that and can still be read as '0.3'.",
  ],
]
