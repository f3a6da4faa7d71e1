/** The witness's file system. A takeover waits for it, so at most the write leaves the event loop. */

import { closeSync, constants, existsSync, openSync, readFileSync, write, writeSync } from 'node:fs'
import { promisify } from 'node:util'
import { systemFiles } from '../../files/atomic-file.js'
import type { OverwritingFiles } from '../../files/write-ahead-file.js'

const { O_DSYNC, O_NOFOLLOW, O_WRONLY } = constants

const writeInThread = promisify(write)

function filesWith(
  writeAtStart: (fd: number, bytes: Uint8Array) => Promise<number> | number,
): OverwritingFiles {
  return {
    ...systemFiles,
    read: async (path) => (existsSync(path) ? readFileSync(path) : systemFiles.read(path)),
    async overwrite(path, bytes) {
      let fd: number
      try {
        fd = openSync(path, O_WRONLY | O_DSYNC | O_NOFOLLOW)
      } catch {
        return false
      }
      try {
        const written = await writeAtStart(fd, bytes)
        if (written === bytes.length) return true
        throw new Error(`only ${written} of ${bytes.length} bytes were written`)
      } finally {
        closeSync(fd)
      }
    },
  }
}

export const witnessFiles: OverwritingFiles = filesWith(
  async (fd, bytes) => (await writeInThread(fd, bytes)).bytesWritten,
)

/** Saves two thread switches, for a witness whose requests would all wait for the write anyway. */
export const blockingWitnessFiles: OverwritingFiles = filesWith(writeSync)
