/** Generates the statements with which a program may use the types of a release. */

import type { Call, Member } from './shapes.js'
import { resultOf, type Site } from './sites.js'

export interface Use {
  readonly site: Site
  /** What the program does, as a report and the list of accepted differences name it. */
  readonly kind: string
  /** One line. It may be wrong for the release itself, and then counts for nothing. */
  readonly code: string
  /** Further sites whose aliases it needs. */
  readonly others: readonly Site[]
  /** The constant that it declares, if that must reach the declaration file. */
  readonly emitted?: string
}

/** What the statements need beside the aliases. */
export const helpers =
  'declare const nothing: never, anything: any; declare function of<Type>(): Type; declare function accept<Type>(value: Type): void'

type Add = (kind: string, code: string, ...others: Site[]) => void

const list = (length: number, item: (at: number) => string): string =>
  Array.from({ length }, (_, at) => item(at)).join(', ')
const literalOf = (members: readonly Member[]): string =>
  `{ ${members.map(({ key }) => `${key}: nothing`).join(', ')} }`
const arrowOf = ({ parameters }: Call): string =>
  `(${list(parameters, (at) => `p${at}`)}) => nothing`

/** Values whose types are inferred, so that a declaration file has to name or spell them out. */
export function emitsOf(site: Site): Use[] {
  const { id, shape } = site
  const uses: Use[] = []
  const add = (kind: string, value: string) =>
    uses.push({ site, kind, code: `const ${kind}${id} = ${value}`, others: [], emitted: kind + id })
  if (shape.kind === 'plain') return uses
  // A spread of its parent has emitted a member.
  if (!site.member) add('emit', `[of<T${id}>()]`)
  if (shape.kind !== 'object') return uses
  if (shape.members.length > 0) add('spread', `{ ...of<N${id}>() }`)
  const length = shape.call?.typeParameters ?? 0
  if (length > 0 && !site.member) add('instantiate', `of<N${id}>()<${list(length, () => 'any')}>`)
  return uses
}

/** `sites` are those of one release. */
export function usesOf(sites: readonly Site[]): Use[] {
  const uses: Use[] = []
  const firstByText = new Map<string, Site>()
  const firstByKeys = new Map<string, Site>()
  for (const site of sites) {
    const add: Add = (kind, code, ...others) => uses.push({ site, kind, code, others })
    const { id, shape, text, parent, empties } = site
    if (!parent) useExport(site, add)
    if (site.member) useMember(site, site.member, add)
    if (shape.kind === 'object' && shape.call?.isConstructor === false)
      useAsContext(site, shape.call, add)
    if (empties.length > 0) add('build', `accept<T${id}>(of<${empties.join(' | ')}>())`)
    // With `any`, a callback's parameters have no type, and a call takes no type arguments.
    if (text !== 'any') add('typed', `accept<0 extends 1 & T${id} ? never : 1>(1)`)
    const first = firstByText.get(text)
    if (!first && (shape.kind !== 'plain' || (!parent && shape.text.includes('|'))))
      firstByText.set(text, site)
    const read = (type: string, ...others: Site[]) =>
      add('read', `accept<${[type, ...empties].join(' | ')}>(of<T${id}>())`, ...others)

    if (!first || !parent) uses.push(...emitsOf(site))
    if (first) {
      if (shape.kind === 'object') add('spread', `({ ...of<N${id}>() })`)
      add('build', `accept<T${id}>(of<N${first.id}>())`, first)
      read(`N${first.id}`, first)
    } else if (shape.kind === 'plain') {
      // Anything may be stored in `any`, and read from it.
      add('build', `accept<T${id}>(of<${shape.text === 'any' ? 'unknown' : shape.text}>())`)
      read(shape.text === 'any' ? 'symbol' : shape.text)
    } else if (shape.kind === 'union') {
      const parts = sites.filter((each) => each.parent === site)
      add('build', `accept<T${id}>(of<${shape.plain}>())`)
      if (parts.length > 0)
        read([shape.plain, ...parts.map(({ id }) => `T${id}`)].join(' | '), ...parts)
    } else if (shape.kind === 'tuple') {
      add('build', `accept<T${id}>([${list(shape.length, () => 'nothing')}])`)
    } else if (shape.call) {
      read('Function')
      useFunction(site, shape.call, add)
    } else {
      const required = shape.members.filter(({ isOptional }) => !isOptional)
      read(`{ ${required.map(({ key }) => `${key}: unknown`).join('; ')} }`)
      useObject(site, shape.members, add)
      // A program may index one of two types that have the same keys with the keys of the other.
      const keys = `${shape.members.map(({ key }) => key).sort()}`
      const twin = firstByKeys.get(keys)
      if (!twin && shape.members.length > 2) firstByKeys.set(keys, site)
      if (twin) add('keyof', `accept<keyof N${twin.id}>(of<keyof N${id}>())`, twin)
      if (twin) add('keyof', `accept<keyof N${id}>(of<keyof N${twin.id}>())`, twin)
    }
  }
  return uses
}

function useExport({ generic }: Site, add: Add): void {
  const { name, length = 0 } = generic ?? {}
  for (let place = 0; place < length; place++) {
    for (const argument of ['any', 'unknown', 'string', 'object', '{ commands: {} }']) {
      const all = list(length, (at) => (at === place ? argument : 'any'))
      add('type arguments', `of<${name}<${all}>>()`)
    }
  }
}

function useMember(
  { parent }: Site,
  { name, key, isOptional, isReadonly }: Member,
  add: Add,
): void {
  const owner = `of<N${parent?.id}>()`
  if (key !== `"${name}"` || !/^[a-z]\w*$/i.test(name)) return
  if (!isReadonly) add('assign', `${owner}.${name} = nothing`)
  if (isOptional) add('test', `{ const value = ${owner}; if (value.${name}) {} }`)
}

function useObject({ id }: Site, members: readonly Member[], add: Add): void {
  const required = members.filter(({ isOptional }) => !isOptional)
  const least = literalOf(required)
  add('build', `accept<N${id}>(${least})`)
  if (required.length < members.length) add('build', `accept<N${id}>(${literalOf(members)})`)
  add('Readonly', `accept<Readonly<N${id}>>(${least})`)
  add('Partial', `accept<N${id}>({ ...${least}, ...of<Partial<N${id}>>() })`)
  // Options and reports may gain optional members. A class that implements an interface may have a
  // private member of any other name.
  if (required.some(({ isMethod, isForeign }) => isMethod && !isForeign))
    add('keyof', `accept<Record<keyof N${id}, 0>>(${literalOf(members)})`)
}

function useFunction(site: Site, call: Call, add: Add): void {
  const type = `N${site.id}`
  const callee = `${call.isConstructor ? 'new ' : ''}(of<${type}>())`
  for (let length = call.required; length <= call.parameters; length++)
    add('call', `${callee}(${list(length, () => 'anything')})`)
  if (call.isConstructor) return
  const untyped = list(call.parameters, () => 'anything')
  for (let length = 1; length <= call.typeParameters; length++)
    add('type arguments', `${callee}<${list(length, () => 'any')}>(${untyped})`)
  // Arguments of type `any` select the overload that typed ones do.
  const typed = `${callee}(...of<Parameters<${type}>>())`
  add('call with any', `{ let result = ${callee}(${untyped}); result = ${typed} }`)
  add('implement', `accept<${type}>(() => of<${resultOf(type)}>())`)
}

/** A function gets its parameter types from the context, also where a member may be something else. */
function useAsContext(site: Site, call: Call, add: Add): void {
  const slot = site.parent?.shape.kind === 'union' ? site.parent : site
  const owner = `N${slot.parent?.id}`
  add('implement', `accept<T${slot.id}>(${arrowOf(call)})`)
  if (slot.member)
    add('override', `accept<${owner}>({ ...of<${owner}>(), ${slot.member.key}: ${arrowOf(call)} })`)
}
