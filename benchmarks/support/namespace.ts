/** A network namespace with only a loopback device, in which the packets of one member can be dropped. */

import { execFileSync } from 'node:child_process'
import { isInstalled } from './machine.js'

export class Namespace {
  /** A member's sockets are recognized by the group of its process. */
  readonly gids = { a: 61_001, b: 61_002 } as const
  readonly #name = `hpb${process.pid}`
  /** Runs the command that follows it in the namespace. */
  readonly wrapper: readonly string[] = ['ip', 'netns', 'exec', this.#name]

  /** Why this machine cannot make one. */
  static get obstacle(): string | undefined {
    const missing = ['ip', 'nft'].find((name) => !isInstalled(name))
    if (missing !== undefined) return `${missing} is not installed`
    return process.getuid?.() === 0 ? undefined : 'only root can make network namespaces'
  }

  static async use<Result>(run: (namespace: Namespace) => Promise<Result>): Promise<Result> {
    const namespace = new Namespace()
    ip('netns', 'add', namespace.#name)
    try {
      ip('-n', namespace.#name, 'link', 'set', 'lo', 'up')
      namespace.#nft(
        'add table ip loss; add chain ip loss out { type filter hook output priority 0; }',
      )
      return await run(namespace)
    } finally {
      ip('netns', 'delete', namespace.#name)
    }
  }

  /** Drops everything that `member` or its kernel sends, until `reconnect`. */
  disconnect(member: 'a' | 'b'): void {
    this.#nft(`add rule ip loss out meta skgid ${this.gids[member]} drop`)
  }

  reconnect(): void {
    this.#nft('flush chain ip loss out')
  }

  #nft(commands: string): void {
    ip('netns', 'exec', this.#name, 'nft', commands)
  }
}

export function ip(...args: string[]): void {
  execFileSync('ip', args, { stdio: 'pipe' })
}
