/**
 * The folder under which a host's members keep their files. It remembers the placement, so that a
 * changed file cannot start partitions empty beside their stored state.
 */

import {
  closeSync,
  existsSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { PairError, reasonOf } from '../api/errors.js'
import type { Layout, Seat } from './layout.js'

/** By partition, the name and address of the hosts of `a` and `b`. This format must not change. */
type Remembered = readonly (readonly (readonly [hostName: string, host: string])[])[]

/** Creates `folder` if its parent exists. */
export function createFolder(folder: string): void {
  try {
    if (!existsSync(folder)) mkdirSync(folder, { mode: 0o700 })
  } catch (cause) {
    // Hosts on one machine may share the folder, and create it at the same time.
    if (existsSync(folder)) return syncFolder(dirname(folder))
    const text = `the folder ${folder} cannot be created; its parent must exist: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_FOLDER', text, { cause })
  }
  syncFolder(dirname(folder))
}

/** Makes the names in `folder` survive a power cut, if this user may read it. */
function syncFolder(folder: string): void {
  let fd: number | undefined
  try {
    fd = openSync(folder, 'r')
    fsyncSync(fd)
  } catch {
    // A failing disk is reported by the members that write to it.
  } finally {
    if (fd !== undefined) closeSync(fd)
  }
}

/** Throws `ERR_HOTPAIR_PARTITIONS` if `layout` would not find the state that `folder` knows of. */
export function checkFolder(folder: string, layout: Layout): void {
  const { name, partitions } = layout
  const form = new RegExp(`^${name}-\\d+of(\\d+)-[ab]$`)
  const counts = readdirSync(folder).flatMap((entry) => form.exec(entry)?.[1] ?? [])
  const other = counts.find((count) => Number(count) !== partitions.length)
  if (other !== undefined) {
    const text = `${folder} holds the state of ${other} partitions, not ${partitions.length}; the count cannot change, so restore it or use a new name`
    throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
  }
  const path = pathOf(folder, layout)
  const remembered = read(path)
  const hasMoved = ({ hostName, host }: Seat, former: Remembered[number][number] | undefined) =>
    former !== undefined && former[0] !== hostName && former[1] !== host
  const moved = partitions.find(
    ({ index, a, b }) => hasMoved(a, remembered[index]?.[0]) && hasMoved(b, remembered[index]?.[1]),
  )
  if (moved === undefined || remembered.length !== partitions.length) return
  const text = `both members of partition ${moved.index} have other hosts than when this host last ran, so it would start empty; give the former order of hosts in hostOrder, and add new ones under spareHosts. If the members were moved one at a time meanwhile, delete ${path}`
  throw new PairError('ERR_HOTPAIR_PARTITIONS', text)
}

export function rememberPlacement(folder: string, layout: Layout): void {
  const path = pathOf(folder, layout)
  const remembered: Remembered = layout.partitions.map(({ a, b }) =>
    [a, b].map(({ hostName, host }) => [hostName, host]),
  )
  // Hosts that are simulated on one machine may share the folder.
  const temporary = `${path}.${process.pid}.tmp`
  writeFileSync(temporary, JSON.stringify(remembered), { mode: 0o600, flush: true })
  renameSync(temporary, path)
  syncFolder(folder)
}

function pathOf(folder: string, { name }: Layout): string {
  return join(folder, `${name}.placement.json`)
}

function read(path: string): Remembered {
  try {
    const parsed: unknown = existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : []
    if (Array.isArray(parsed) && parsed.flat().every(Array.isArray)) return parsed
    throw new Error('it has another format')
  } catch (cause) {
    const text = `${path} cannot be read (${reasonOf(cause)}); delete it if the order of hosts is unchanged`
    throw new PairError('ERR_HOTPAIR_PARTITIONS', text, { cause })
  }
}
