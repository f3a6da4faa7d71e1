/** The folder `.hotpair` beside a module, in which `hotpair dev` keeps its state. */

import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { PairError, reasonOf } from '../api/errors.js'
import { attempt } from '../util/attempt.js'

export function stateFileOf(module: string): string {
  return join(dirname(module), '.hotpair', `${basename(module)}.state`)
}

export function ensureStateFolder(stateFile: string): void {
  const folder = dirname(stateFile)
  if (mkdirSync(folder, { recursive: true, mode: 0o700 }) !== undefined)
    writeFileSync(join(folder, '.gitignore'), '*\n')
}

/** Keeps a second `hotpair dev` from overwriting the state. Returns a function that unlocks it. */
export function lockState(stateFile: string): () => void {
  const path = `${stateFile}.pid`
  const holder = Number(attempt(() => readFileSync(path, 'utf8')))
  if (holder > 0 && holder !== process.pid && attempt(() => process.kill(holder, 0))) {
    const text = `hotpair dev already runs this module as process ${holder}; if it does not, delete ${path}`
    throw new PairError('ERR_HOTPAIR_STORAGE_IN_USE', text)
  }
  try {
    ensureStateFolder(stateFile)
    writeFileSync(path, String(process.pid))
  } catch (cause) {
    throw new PairError('ERR_HOTPAIR_STORAGE', `the state cannot be kept: ${reasonOf(cause)}`)
  }
  return () => void attempt(() => rmSync(path))
}

const renameAttempts = 10
const renamePauseMs = 20

/** On Windows, a rename fails while a virus scanner or an indexer has either file open. */
export function replaceFile({ from, to }: { readonly from: string; readonly to: string }): void {
  for (let left = renameAttempts - 1; ; left--) {
    try {
      return renameSync(from, to)
    } catch (error) {
      if (left === 0 || !['EPERM', 'EACCES', 'EBUSY'].includes(Object(error).code)) throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, renamePauseMs)
    }
  }
}
