/**
 * Whose turn it is to run the operator's program, when the process that ran it for a dead member
 * still does and the next one is there already.
 *
 * The one that outlives its member listens on a socket of its user until its last run is over. The
 * next one connects to it first, and waits for the end of that connection: so there are never two
 * runs at once, and the newest word is the last. What the former one has not told yet it leaves to
 * the next. Where the folder of the socket will not do, nobody waits for anybody.
 */

import { createHash } from 'node:crypto'
import { rename } from 'node:fs'
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { folderOfUser, ownFolder } from '../../store/own-folder.js'
import type { MemberId } from '../../util/branded.js'
import type { Change } from './change.js'

/** Where the runs of `command` for this member take turns. */
export function turnPath(pair: string, member: MemberId, command: readonly string[]): string {
  const names = JSON.stringify([pair, member, command])
  const digest = createHash('sha256').update(names).digest('hex').slice(0, 16)
  return join(folderOfUser(), `${digest}.turn`)
}

/**
 * Resolves when nobody else runs the program for a member that is gone: with what that one has left
 * to be told, if anything.
 */
export async function ownTurn(path: string): Promise<Change | undefined> {
  try {
    await ownFolder(dirname(path))
  } catch {
    return undefined
  }
  return new Promise((resolve) => {
    const former = createConnection(path)
    let left = ''
    former.setEncoding('utf8').on('data', (text: string) => {
      left += text
    })
    // Nobody is there, which is the usual case.
    former.on('error', () => {})
    former.on('close', () => resolve(changeIn(left)))
  })
}

function changeIn(text: string): Change | undefined {
  try {
    return JSON.parse(text)
  } catch {
    // Nothing was left, or its writer was killed amid it.
    return undefined
  }
}

/** The place of one that still runs the program for a member that is gone. */
export class LastTurn {
  readonly #server: Server
  readonly #waiting = new Set<Socket>()
  #isOver = false

  constructor(path: string) {
    this.#server = createServer((next) => {
      this.#waiting.add(next)
      next.on('error', () => {})
    })
    this.#server.on('error', () => {})
    void this.#listen(path)
  }

  /** The next one is there. */
  get isWanted(): boolean {
    return this.#waiting.size > 0
  }

  /** `left`: what the next one is to tell, unless it has newer news. Idempotent. */
  end(left?: Change): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#server.close()
    const text = left === undefined ? '' : JSON.stringify(left)
    for (const next of this.#waiting) next.end(text, () => next.destroy())
  }

  async #listen(path: string): Promise<void> {
    try {
      await ownFolder(dirname(path))
    } catch {
      return
    }
    if (this.#isOver) return
    // A server removes its file when it closes, which may be that of the next one by then: so it
    // knows another name. What is left answers nobody, and is replaced by the next.
    const own = `${path}.${process.pid}`
    this.#server.listen(own, () => rename(own, path, () => {}))
  }
}
