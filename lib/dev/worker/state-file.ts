/** The file that carries the state from one worker to the next: a `SavedState` from `v8.serialize`. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { serialize } from 'node:v8'
import { PairError, reasonOf } from '../../api/errors.js'
import { deserializeState } from '../../server/replica/snapshot.js'
import type { HistoryId, MemberId } from '../../util/branded.js'
import { ensureStateFolder, replaceFile } from '../state-folder.js'
import type { Outline } from './new-properties.js'

const format = 'hotpair dev 1'

export interface SavedState {
  readonly primary: MemberId
  readonly history: HistoryId
  readonly frameNo: number
  /** Nothing was answered afterwards, so the clients' sessions are still valid. */
  readonly isComplete: boolean
  readonly appVersion: string
  readonly snapshot: Uint8Array
  /** Only with tables. */
  readonly pages: readonly Uint8Array[] | undefined
  /** Only with `init`. */
  readonly outline: Outline | undefined
}

/** Throws `ERR_HOTPAIR_STORAGE_DAMAGED`. */
export function readState(path: string): SavedState | undefined {
  if (!existsSync(path)) return undefined
  try {
    const saved: SavedState & { format?: string } = Object(deserializeState(readFileSync(path)))
    if (saved.format === format) return saved
    throw new Error(`its format is not '${format}'`)
  } catch (cause) {
    const text = `${path} cannot be read: ${reasonOf(cause)}`
    throw new PairError('ERR_HOTPAIR_STORAGE_DAMAGED', text)
  }
}

/** Throws `ERR_HOTPAIR_STORAGE`. */
export function writeState(path: string, state: SavedState): void {
  try {
    ensureStateFolder(path)
    writeFileSync(`${path}.new`, serialize({ format, ...state }), { mode: 0o600 })
    replaceFile({ from: `${path}.new`, to: path })
  } catch (cause) {
    throw new PairError('ERR_HOTPAIR_STORAGE', `the state cannot be saved: ${reasonOf(cause)}`)
  }
}
