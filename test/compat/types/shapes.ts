/** Describes a type of the compiler by what a program can do with it. */

import {
  type Checker,
  ModifierFlags,
  NodeBuilderFlags,
  SignatureKind,
  SymbolFlags,
  type Symbol as TsSymbol,
  type Type,
  TypeFlags,
} from 'typescript/sync'

export interface Member {
  readonly name: string
  /** The name as the key of an object literal. */
  readonly key: string
  readonly isOptional: boolean
  readonly isMethod: boolean
  readonly isReadonly: boolean
  /** It is inherited from a type of the language or of Node.js. */
  readonly isForeign: boolean
}

export interface Call {
  readonly isConstructor: boolean
  readonly typeParameters: number
  /** A rest parameter counts as one. */
  readonly parameters: number
  readonly required: number
}

export type Shape =
  /** Any program can write `text`. A container such as `Promise<any>` has `items` type arguments. */
  | { readonly kind: 'plain'; readonly text: string; readonly items?: number }
  /** `Extract` finds each member that is not in `plain` by one of `patterns`. */
  | { readonly kind: 'union'; readonly plain: string; readonly patterns: readonly string[] }
  | { readonly kind: 'tuple'; readonly length: number }
  | {
      readonly kind: 'object'
      readonly members: readonly Member[]
      readonly indexes: readonly string[]
      /** The last overload, which `Parameters` and `ReturnType` see. */
      readonly call: Call | undefined
    }

const fullText = NodeBuilderFlags.NoTruncation | NodeBuilderFlags.UseFullyQualifiedType

/** Equal for equal types, also in different programs. */
export const textOf = (checker: Checker, type: Type): string =>
  checker.typeToString(type, undefined, fullText)

const isForeign = ({ declarations }: TsSymbol): boolean =>
  declarations.length > 0 &&
  declarations.every(({ path }) => !/\/node_modules\/hotpair\/|\/samples\.mts$/.test(path))

/** A primitive, without its brand, or another type without members. */
function primitiveIn(type: Type): Type | undefined {
  if (type.isIntersectionType()) return type.getTypes().find(primitiveIn)
  return type.flags & (TypeFlags.Object | TypeFlags.Union) ? undefined : type
}

export function shapeOf(checker: Checker, type: Type): Shape {
  const primitive = primitiveIn(type)
  if (primitive) return { kind: 'plain', text: textOf(checker, primitive) }
  if (type.isUnionType()) {
    const primitives = type.getTypes().flatMap((each) => primitiveIn(each) ?? [])
    const plain = primitives.map((each) => textOf(checker, each)).join(' | ') || 'never'
    const others = type.getTypes().filter((each) => !primitiveIn(each))
    const patterns = [...new Set(others.map((each) => patternOf(checker, each)))]
    return others.length > 0 ? { kind: 'union', plain, patterns } : { kind: 'plain', text: plain }
  }
  if (type.isTypeReference() && checker.isTupleType(type))
    return { kind: 'tuple', length: checker.getTypeArguments(type).length }
  const symbol = type.getSymbol()
  if (symbol && symbol.flags & SymbolFlags.Interface && isForeign(symbol)) {
    const items = type.isTypeReference() ? type.getTarget().getLocalTypeParameters().length : 0
    const text = items > 0 ? `${symbol.name}<${Array(items).fill('any')}>` : textOf(checker, type)
    // Only the first two are values. The others are a buffer, or what an iterator returns.
    const isContainer = /^(Readonly)?(Array|Set|Map)$|^Promise|Itera|Generator/.test(symbol.name)
    const values = symbol.name.endsWith('Map') ? 2 : 1
    return { kind: 'plain', text, items: isContainer ? values : 0 }
  }
  return {
    kind: 'object',
    members: checker.getPropertiesOfType(type).flatMap(memberOf),
    indexes: checker.getIndexInfosOfType(type).map(({ keyType }) => textOf(checker, keyType)),
    call: callOf(checker, type),
  }
}

function memberOf(symbol: TsSymbol): Member[] {
  const { name, flags, declarations } = symbol
  const foreign = isForeign(symbol)
  const modifiers = foreign ? 0 : (declarations[0]?.resolve()?.modifierFlags ?? 0)
  if (modifiers & ModifierFlags.NonPublicAccessibilityModifier || name === 'prototype') return []
  const wellKnown = /^__@(\w+)@/.exec(name)?.[1]
  // A program has no name for a private field or a private symbol.
  if (wellKnown ? !(wellKnown in Symbol) : name.includes('#')) return []
  return [
    {
      name: wellKnown ?? name,
      key: wellKnown ? `[Symbol.${wellKnown}]` : JSON.stringify(name),
      isOptional: (flags & SymbolFlags.Optional) !== 0,
      isMethod: (flags & SymbolFlags.Method) !== 0,
      isReadonly: (modifiers & ModifierFlags.Readonly) !== 0,
      isForeign: foreign,
    },
  ]
}

function callOf(checker: Checker, type: Type): Call | undefined {
  const signature =
    checker.getSignaturesOfType(type, SignatureKind.Call).at(-1) ??
    checker.getSignaturesOfType(type, SignatureKind.Construct).at(-1)
  if (!signature) return undefined
  const declared = [...(signature.declaration?.resolve()?.parameters ?? [])]
  const optional = declared.filter((each) => each.questionToken ?? each.dotDotDotToken)
  return {
    isConstructor: signature.isConstruct,
    typeParameters: signature.typeParameters?.length ?? 0,
    parameters: signature.parameters.length,
    required: Math.max(0, signature.parameters.length - optional.length),
  }
}

/** Tells a member of a union by its required properties and their literal values. */
function patternOf(checker: Checker, type: Type): string {
  const shape = shapeOf(checker, type)
  if (shape.kind === 'plain') return shape.text
  if (shape.kind === 'tuple') return 'readonly unknown[]'
  if (shape.kind !== 'object' || shape.call) return 'Function'
  const fields = checker.getPropertiesOfType(type).flatMap((symbol) => {
    const [member] = memberOf(symbol)
    if (!member || member.isOptional) return []
    const value = checker.getTypeOfSymbol(symbol)
    return `${member.key}: ${value && value.flags & TypeFlags.Literal ? textOf(checker, value) : 'unknown'}`
  })
  return fields.length > 0 ? `{ ${fields.join('; ')} }` : 'object'
}
