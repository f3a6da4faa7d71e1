/** What a primary's feed counts as stored at the witness. `test/sim/copies` runs it with a real tail. */

import t from 'tap'
import { RecentBlocks } from '#lib/storage/recent-blocks.js'
import { TailFeed } from '#lib/storage/tail-feed.js'
import { crc32c } from '#lib/wire/crc32c.js'

const nowhere = { epoch: 0, frames: 0 }

for (const usesFollowerDisk of [false, true]) {
  const when = usesFollowerDisk ? 'while a follower joins' : 'without a follower'
  t.test(
    `uncommitted frames of a lost tail stop counting before it restarts ${when}`,
    async (t) => {
      const recent = new RecentBlocks()
      recent.push(Buffer.of(1), 5)
      const requests = []
      const feed = new TailFeed(1, {
        clock: { now: () => 0, setTimer: () => ({ clear() {} }), defer: (run) => run() },
        log: { hasWritten: true, durable: { epoch: 1, frames: 5 } },
        ...{ recent, crc32c, windowMs: 0, sharedFrames: () => 0, changed() {} },
        ask: (request) => new Promise((resolve) => requests.push({ ...request, resolve })),
        history: () => ({ epochs: [{ epoch: 1, at: 0 }], frames: 5 }),
        primary: () => ({ epoch: 1, ...view }),
      })
      const answer = async (over) => {
        const fixed = { epoch: 1, base: nowhere, isWritable: true, bytes: 0, quotaBytes: 1e6 }
        await requests.at(-1).resolve({ ...fixed, ...over })
      }
      let view = {}
      feed.update()
      await answer({ isOpen: true, end: { epoch: 1, frames: 5 } })
      t.equal(feed.frames, 5)
      view = usesFollowerDisk ? { usesFollowerDisk, acked: 0 } : {}
      await answer({ isOpen: false, end: nowhere })
      t.same([requests.at(-1).type, feed.frames], ['restart', 0])
    },
  )
}
