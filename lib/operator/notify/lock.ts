/**
 * Serializes hook runs across a restart, when the dead member's runner is still busy and the new
 * member has already started its own.
 *
 * The old runner listens on a Unix socket until its last run ends. A new runner first connects and
 * waits for the connection to close, so runs never overlap and the newest change runs last. The old
 * runner passes its pending change over that connection. If the socket's folder is unusable, there
 * is no locking.
 */

import { createHash } from 'node:crypto'
import { rename } from 'node:fs'
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { defaultUserFolder, ensureFolder } from '../../files/own-folder.js'
import { attempt } from '../../util/attempt.js'
import type { MemberId } from '../../util/branded.js'
import type { RoleChange } from './change.js'

/** The socket's path. It must stay the same across releases, for upgrades. */
export function lockPathOf(pair: string, member: MemberId, command: readonly string[]): string {
  const key = JSON.stringify([pair, member, command])
  const digest = createHash('sha256').update(key).digest('hex').slice(0, 16)
  return join(defaultUserFolder(), `${digest}.turn`)
}

/** Resolves when no older runner holds the lock, with the change that it left pending, if any. */
export async function waitForLock(path: string): Promise<RoleChange | undefined> {
  try {
    await ensureFolder(dirname(path))
  } catch {
    return undefined
  }
  return new Promise((resolve) => {
    const holder = createConnection(path)
    let received = ''
    holder.setEncoding('utf8').on('data', (text: string) => {
      received += text
    })
    // Usually there is no holder, and the connection fails.
    holder.on('error', () => {})
    holder.on('close', () => resolve(parseChange(received)))
  })
}

/** Held by a runner that is still busy after its member has exited. */
export class HookLock {
  readonly #server: Server
  readonly #waiters = new Set<Socket>()
  #isReleased = false

  constructor(path: string) {
    this.#server = createServer((waiter) => {
      this.#waiters.add(waiter)
      waiter.on('error', () => {})
    })
    this.#server.on('error', () => {})
    void this.#listen(path)
  }

  get hasWaiters(): boolean {
    return this.#waiters.size > 0
  }

  /** The next runner runs the hook for `pending`, unless it has a newer change. Idempotent. */
  release(pending?: RoleChange): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#server.close()
    const text = pending === undefined ? '' : JSON.stringify(pending)
    for (const waiter of this.#waiters) waiter.end(text, () => waiter.destroy())
  }

  async #listen(path: string): Promise<void> {
    try {
      await ensureFolder(dirname(path))
    } catch {
      return
    }
    if (this.#isReleased) return
    // A closing server unlinks its path, which by then may be the next holder's socket. So bind a
    // private name and rename it. The stale file refuses connections until it is replaced.
    const privatePath = `${path}.${process.pid}`
    this.#server.listen(privatePath, () => rename(privatePath, path, () => {}))
  }
}

function parseChange(text: string): RoleChange | undefined {
  // No change was pending, or the holder was killed while writing it.
  return attempt(() => JSON.parse(text))
}
