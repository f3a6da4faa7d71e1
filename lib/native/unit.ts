/** Runs this process as a unit, which sends heartbeats for a server and outlives it. */

import type { ServiceManager, UnitHandle, UnitReport } from './binding.js'
import { callNative } from './failure.js'
import { loadBinding } from './load.js'

export type { ServiceManager, UnitHandle, UnitReport } from './binding.js'

/**
 * Listens at `path` for one server at a time and reports its health to `manager`, both from a
 * native thread. `onChange` is called some time after the report has changed. The handle does not
 * keep the process alive, and should be closed.
 *
 * @throws NativeError `ERR_HOTPAIR_ADDRESS_IN_USE` if another unit listens there,
 * `ERR_HOTPAIR_ADDRESS` if the path, its folder or the manager's socket is unusable, and
 * `ERR_HOTPAIR_NATIVE` for other failures of the addon or the operating system.
 */
export function openUnit(
  path: string,
  manager: ServiceManager,
  onChange: (report: UnitReport) => void,
): UnitHandle {
  const binding = loadBinding()
  const handle: UnitHandle = callNative(
    () => binding.openUnit(path, manager, () => onChange(handle.report())),
    () => `the unit cannot listen at ${path}`,
  )
  return handle
}
