/** Backs up and restores a simulated disk with the code of `hotpair backup` and `hotpair restore`. */

import { backUp, restore } from '#lib/storage/backup.js'
import type { World } from '../world.js'

/** Returns a function that replaces the disk of `id`, once it is stopped, by a backup of what it has now. */
export function takeBackup(world: World, id): () => Promise<void> {
  const disk = world.disks[id]
  const place = { ...world.pair.member(id).server.storage.place, disk: disk.diskOf(world.clock) }
  const [path, image] = [`${place.folder}/backup`, disk.image()]
  const untilDone = async (work: Promise<unknown>) => {
    let isDone = false
    const done = work.finally(() => (isDone = true))
    await Promise.all([done, world.until(() => isDone, 60_000, 0.5)])
  }
  return async () => {
    disk.revert(image)
    await untilDone(backUp(place, { path, temporary: `${path}.new` }, () => {}))
    const backup = disk.files.get(path).slice()
    disk.revert(new Map([[path, backup]]))
    await untilDone(restore(place, { path, bytes: backup.length }, () => {}))
    disk.delete(path)
  }
}
