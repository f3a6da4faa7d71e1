/** The witness's real file system. A takeover waits for it, so only the write leaves the event loop. */

import { closeSync, constants, existsSync, openSync, readFileSync, write } from 'node:fs'
import { systemFiles } from '../../files/atomic-file.js'
import type { OverwritingFiles } from '../../files/write-ahead-file.js'

const { O_DSYNC, O_NOFOLLOW, O_WRONLY } = constants

export const witnessFiles: OverwritingFiles = {
  ...systemFiles,
  read: async (path) => (existsSync(path) ? readFileSync(path) : systemFiles.read(path)),
  overwrite(path, bytes) {
    let fd: number
    try {
      fd = openSync(path, O_WRONLY | O_DSYNC | O_NOFOLLOW)
    } catch {
      return Promise.resolve(false)
    }
    return new Promise<boolean>((resolve, reject) => {
      write(fd, bytes, 0, bytes.length, 0, (error, written) => {
        if (written === bytes.length) resolve(true)
        else reject(error ?? new Error(`only ${written} of ${bytes.length} bytes were written`))
      })
    }).finally(() => closeSync(fd))
  },
}
