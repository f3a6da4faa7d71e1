/**
 * Asks V8 which files this process has loaded. Only the debugger lists ES modules. It is enabled for
 * one synchronous call, so it neither slows the process afterwards nor opens a port.
 */

import type { Session } from 'node:inspector'
import { createRequire } from 'node:module'
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The inspector reaches a value only through an expression. */
const globalName = 'hotpair.inspected'

/** By script ID; undefined for a script without a file. */
const paths = new Map<number, string | undefined>()

/** In the order of their loading. Throws if the runtime has no inspector, or forbids it. */
export function loadedFiles(): string[] {
  inspect(listScripts)
  return [...paths].sort(([one], [other]) => one - other).flatMap(([, path]) => path ?? [])
}

/** The files that define `functions`. Throws as `loadedFiles` does. */
export function filesOf(functions: readonly unknown[]): string[] {
  return inspect((session) => {
    const ids = functions.flatMap((each) => scriptIdOf(session, each) ?? [])
    if (!ids.every((id) => paths.has(id))) listScripts(session)
    return ids.flatMap((id) => paths.get(id) ?? [])
  })
}

/** Undefined unless the name of a script is that of a file. */
export function pathOfScript(name: string): string | undefined {
  if (name.startsWith('file:')) return fileURLToPath(name)
  return isAbsolute(name) ? name : undefined
}

/** A session in the same thread answers synchronously. */
function inspect<Result>(use: (session: Session) => Result): Result {
  const session: Session = new (createRequire(import.meta.url)('node:inspector').Session)()
  session.connect()
  try {
    return use(session)
  } finally {
    session.disconnect()
    Reflect.deleteProperty(globalThis, globalName)
  }
}

function listScripts(session: Session): void {
  session.on('Debugger.scriptParsed', ({ params: { scriptId, url } }) => {
    paths.set(Number(scriptId), pathOfScript(url))
  })
  session.post('Debugger.enable')
}

function scriptIdOf(session: Session, value: unknown): number | undefined {
  let objectId = ''
  let scriptId: number | undefined
  Reflect.set(globalThis, globalName, value)
  session.post('Runtime.evaluate', { expression: `this['${globalName}']` }, (_, answer) => {
    objectId = answer?.result.objectId ?? ''
  })
  session.post('Runtime.getProperties', { objectId, ownProperties: true }, (_, answer) => {
    const place = answer?.internalProperties?.find(({ name }) => name === '[[FunctionLocation]]')
    scriptId = place && Number(place.value?.value.scriptId)
  })
  return scriptId
}
