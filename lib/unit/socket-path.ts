/**
 * Where the unit of a member is found when it is a process of its own.
 *
 * The socket lies in a folder that only this user can enter. Server and unit find it by the same
 * names, so that neither needs to be told by the other.
 */

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { folderOfUser } from '../store/own-folder.js'
import type { MemberId } from '../util/branded.js'

/** The socket of a member's unit. Its name is a digest, because a path has at most 107 bytes. */
export function unitSocketPath(pair: string, member: MemberId): string {
  const digest = createHash('sha256').update(pair).digest('hex').slice(0, 16)
  return join(folderOfUser(), `${digest}-${member}.sock`)
}
