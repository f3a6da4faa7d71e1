/** What the checks must know of a member's store: the sizes, the rows' versions and the kept results. */

import { keptSpace } from '#lib/tables/catalog.js'
import type { Database } from '#lib/tables/database.js'
import { encodeKey } from '#lib/tables/keys.js'
import { entriesOf } from '../tables/view.js'
import { type TableRelease, tableCount } from './releases.js'

export class Stored {
  /** The highest version in which any member has stored a row of each table. */
  readonly #versions: number[] = Array(tableCount).fill(1)
  /** The same for a handler's attempt to write, and for a rewrite that a rehearsal has allowed. */
  readonly #begunVersions: number[] = Array(tableCount).fill(1)
  /** The spaces of the indexes that only a standby has declared, also while they are removed. */
  readonly #spare = new Set<number>()

  /** Call after each frame of a primary. */
  observe({ store, catalog, rehearsal }: Database): void {
    for (const { name, space, version, indexes, rewrite } of catalog.tables.values()) {
      const id = Number(name.split(' ')[1])
      for (const index of indexes) this.#spare[index.isAdopted ? 'delete' : 'add'](index.space)
      if (!(version > this.#versions[id])) continue
      if (rewrite?.by && ['passed', 'accepted'].includes(rehearsal.status?.state))
        this.onWrite({ id, version })
      for (const [, value] of entriesOf(store, space))
        this.#versions[id] = Math.max(this.#versions[id], value.charCodeAt(0))
    }
  }

  /** The size of the tables without the indexes that no primary has declared. */
  ownBytes({ store, catalog }: Database): number {
    const entries = [...catalog.tables.values()]
      .flatMap(({ indexes, dropped }) => [...indexes.map(({ space }) => space), ...dropped])
      .filter((space) => this.#spare.has(space))
      .flatMap((space) => entriesOf(store, space))
    return entries.reduce((bytes, [key]) => bytes - key.length - 8, store.bytes)
  }

  /** An index that only a standby has declared is being removed from nearly full tables. */
  givesUpIndex({ catalog, room }: Database): boolean {
    const isSpare = (space: number) => this.#spare.has(space)
    const isRemoved = [...catalog.tables.values()].some(({ dropped }) => dropped.some(isSpare))
    return isRemoved && room.share() > 0.8
  }

  onWrite({ id, version }: Pick<TableRelease, 'id' | 'version'>): void {
    this.#begunVersions[id] = Math.max(this.#begunVersions[id], version)
  }

  /** The catalog gets the new version in a step of its own, before the first row has it. */
  hasBegunNewerVersion({ id, version }: TableRelease): boolean {
    return this.#begunVersions[id] > version
  }

  hasNewerRow({ id, version }: TableRelease): boolean {
    return this.#versions[id] > version
  }
}

export function hasKeptResult({ store }: Database, key: string): boolean {
  return store.get(keptSpace, encodeKey(key)) !== undefined
}
