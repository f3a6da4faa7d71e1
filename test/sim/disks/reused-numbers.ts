/**
 * The two cases in which nothing can tell a starting primary that later output numbers of its history
 * are taken. They suspend the checks of outputs for the rest of the run.
 */

import type { MemberId } from '#lib/util/branded.js'
import type { State } from '../storage/judge.js'
import type { World } from '../world.js'
import type { Harm } from './harm.js'

/** Returns the counts of both cases, which grow during the run. */
export function excuseReusedNumbers(world: World<State>, { victims }: Harm) {
  const { judge, findings, sink } = world
  const counts = { 'all-copies-set-back': 0, 'solo-copy-without-record': 0 }
  /** For each frame whose output has started, the members that had it. */
  const sent = new Map<string, readonly MemberId[]>()
  const histories = new Set<string>()
  world.on('output', ({ data }) => {
    const key = `${Buffer.from(data)}`
    if (!sent.has(key)) sent.set(key, judge.holders)
  })
  world.on('event', (member, { role, history }) => {
    if (role !== 'primary' && role !== 'standby') return
    const frames = judge.framesOf(
      world.stateOf(role === 'primary' ? member : (world.pair.primary ?? member)),
    )
    const lacking = [...sent].filter(([key]) => !frames.has(key))
    // The pair has agreed on a state without them.
    if (role === 'standby') {
      for (const [key] of lacking) sent.delete(key)
      return
    }
    const isSameHistory = histories.has(history)
    histories.add(history)
    if (!isSameHistory || lacking.length === 0 || sink.takesAll) return
    const isDestroyed = lacking.every(([, holders]) => holders.every((id) => victims.has(id)))
    const hasRecord = world.arbiter !== undefined && !victims.has('arbiter')
    const isSoloCopy = victims.has(member.id) && member.server.storage.isSoloOnDisk && !hasRecord
    if (!isDestroyed && !isSoloCopy) return
    counts[isDestroyed ? 'all-copies-set-back' : 'solo-copy-without-record'] += 1
    world.note(`${member.id} cannot know that ${lacking.length} later outputs were sent`)
    // WITHOUT-TABLES.md: "An output number is not reused for other bytes, unless every disk that
    // had it is lost or goes back."
    // STORAGE.md: "an old copy of a solo primary's disk starts without a warning"
    findings.makeVoid('S1', 'S3', 'S4')
    sink.takesAll = true
  })
  return counts
}
