/**
 * The default socket path of a unit process.
 *
 * The server and the unit each derive it from the pair and member names. Only the current user can
 * enter its directory.
 */

import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { defaultUserFolder } from '../files/own-folder.js'
import type { MemberId } from '../util/branded.js'

/** The file name is a digest because a socket path is limited to 107 bytes. */
export function unitSocketPath(pair: string, member: MemberId): string {
  const digest = createHash('sha256').update(pair).digest('hex').slice(0, 16)
  return join(defaultUserFolder(), `${digest}-${member}.sock`)
}
