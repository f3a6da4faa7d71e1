/**
 * How the fingerprint of a service's code appears in the settings of a hello or a file, and when two
 * are equal (docs/PROTOCOL.md#comparing-results). It is not public.
 *
 * A fingerprint is `CODE`, or `CODE+VERSION.DIGEST` if the service's modules are known. Release 0.3.0
 * computes only `CODE`, so the rest is a setting of its own, which that release ignores.
 */

type Settings = Readonly<Record<string, string | undefined>>

export const modulesKey = 'modules'
/** `CODE` begins with this many characters of the digest of `init`. */
export const initLength = 8

export function joinFingerprint(code: string, modules: string | undefined): string {
  return modules === undefined ? code : `${code}+${modules}`
}

/** Empty for a program without a fingerprint. */
export function settingsOfFingerprint(fingerprint: string | undefined): Record<string, string> {
  const [code, modules] = fingerprint?.split('+') ?? []
  return { ...(code && { code }), ...(modules && { [modulesKey]: modules }) }
}

/**
 * The fingerprint in `other`, if that is of other code than the one in `own`. Modules are compared
 * only if both have a digest of the same version.
 */
export function otherFingerprint(own: Settings, other: Settings): string | undefined {
  const { code, [modulesKey]: modules } = other
  const ownModules = own[modulesKey]
  const hasOtherModules = modules !== ownModules && versionOf(modules) === versionOf(ownModules)
  if (code === undefined || (code === own['code'] && !hasOtherModules)) return undefined
  return joinFingerprint(code, modules)
}

function versionOf(modules: string | undefined): string | undefined {
  return modules?.split('.', 1)[0]
}

export function hasSameInit(one: string, other: string): boolean {
  return one.slice(0, initLength) === other.slice(0, initLength)
}
