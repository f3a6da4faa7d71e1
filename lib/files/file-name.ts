/**
 * File names for arbitrary pair names. Two pairs never share a file, and no name can escape the
 * folder.
 */

import { createHash } from 'node:crypto'

/** Sixteen hex digits that identify a pair where its name is unsafe or must not be shown. */
export function pairDigest(pair: string): string {
  return createHash('sha256').update(pair).digest('hex').slice(0, 16)
}

/** A readable file name prefix, unique to the pair or to one of its members. */
export function fileStem(pair: string, member?: string): string {
  const readable = pair.replace(/[^A-Za-z0-9_-]/g, '_')
  const memberSuffix = member === undefined ? '' : `-${member}`
  return `${readable}-${pairDigest(pair)}${memberSuffix}`
}

/** The name of a witness's record file or, with `member`, of that member's. */
export function recordFileName(pair: string, member?: string): string {
  return `${fileStem(pair, member)}.record`
}
