/**
 * A bounded, exhaustive search of the rules of `storage.copies: 2` (docs/PROTOCOL.md#two-copies), with a
 * crash possible at any step and at most one lost disk. It shares no code with the product.
 *
 * A log is a string of epoch digits: an epoch's first entry is its `epoch` entry, and the others are frames.
 */

/** Each breaks one rule. */
export const weakenings = [
  'commit-on-one-disk',
  'commit-before-epoch-entry',
  'vote-not-stored',
  'length-only',
  'no-fetch',
  'no-seal',
  'send-before-own-disk',
  'base-is-own-end',
  'prune-before-commit',
  'unconfirmed-read',
  'empty-member-votes',
  'empty-member-follows-anyone',
  'lost-tail-grants',
  'partial-tail-grants',
  'solo-restores-record',
] as const

const idle = { epoch: 0, log: '', peerAck: 0, witnessAck: 0 }
/** `base` is known to be on two disks, and no file leads to a state before `pruned`. */
const member = { disk: '', voted: 0, base: 0, pruned: 0, isEmpty: false, isInformed: true, ...idle }
/** `epoch` is that of the record, or -1 if it is lost. A tail counts once it has `readyAt` entries. */
const witness = { epoch: 0, base: 0, log: '', readyAt: 0 }
const lostTail = { base: 0, log: '', readyAt: 99 }

const last = (log) => Number(log.at(-1) ?? 0)
const isOpen = ({ log, readyAt }) => log.length >= readyAt

function common(one: string, other: string): number {
  let count = 0
  while (count < one.length && one[count] === other[count]) count += 1
  return count
}

export class Model {
  readonly #epochs: number
  readonly #length: number
  readonly #losesDisks: boolean
  readonly #broken: string | undefined

  constructor({ epochs, length, losesDisks = false, broken = undefined }) {
    this.#epochs = epochs
    this.#length = length
    this.#losesDisks = losesDisks
    this.#broken = broken
  }

  /** Returns the first violation with the steps that lead to it, and the number of states. */
  search(): { readonly states: number; readonly violation?: string; readonly steps?: string[] } {
    const first = { m: [member, member], w: witness, done: '', hasLost: false }
    const keyOf = ({ m, w, done, hasLost }) =>
      [m[0], m[1], w].map((each) => Object.values(each).join()).join(';') + done + hasLost
    const seen = new Set([keyOf(first)])
    const queue = [{ state: first, path: undefined }]
    for (const [index, { state, path: before }] of queue.entries()) {
      queue[index] = undefined
      for (const [label, next] of this.#moves(state)) {
        const key = keyOf(next)
        if (seen.has(key)) continue
        seen.add(key)
        const path = { label, before }
        const violation = this.#violation(next)
        if (violation) return { states: seen.size, violation, steps: stepsOf(path) }
        queue.push({ state: next, path })
      }
    }
    return { states: seen.size }
  }

  #isLater(one: string, other: string): boolean {
    const byEpoch = this.#broken === 'length-only' ? 0 : last(one) - last(other)
    return (byEpoch || one.length - other.length) > 0
  }

  *#moves(state) {
    const { w } = state
    for (const index of [0, 1]) {
      const [me, peer] = [state.m[index], state.m[1 - index]]
      const next = (own, other = {}, rest = {}) => {
        const pair = [
          { ...me, ...own },
          { ...peer, ...other },
        ]
        return { ...state, m: index === 0 ? pair : pair.reverse(), ...rest }
      }
      const view = { me, peer, w, index, done: state.done, next }
      const moves = me.epoch === 0 ? this.#whileWaiting(view) : this.#asPrimary(view)
      for (const [label, to] of moves) yield [`${'ab'[index]} ${label}`, to]
      const pruned = this.#broken === 'prune-before-commit' ? me.disk.length : me.base
      if (pruned > me.pruned) yield [`${'ab'[index]} prunes`, next({ pruned })]
      if (!this.#losesDisks || state.hasLost) continue
      const empty = { ...member, isEmpty: true, isInformed: false }
      yield [`${'ab'[index]} loses its disk`, next(empty, {}, { hasLost: true })]
    }
    if (!this.#losesDisks || state.hasLost) return
    yield ['the witness loses its tail', { ...state, w: { ...w, ...lostTail }, hasLost: true }]
    yield ['the witness loses its disk', { ...state, w: { epoch: -1, ...lostTail }, hasLost: true }]
  }

  *#whileWaiting({ me, peer, w, index, next }) {
    const broken = this.#broken
    if (!me.isInformed) yield ['reads the record', next({ isInformed: true, voted: w.epoch })]
    if (me.isEmpty) return
    const isBehind = isOpen(w) && this.#isLater(w.log, me.disk)
    if (isBehind && canFetch(me, w)) yield ['fetches', next({ disk: w.log })]
    const hasTail = isOpen(w) || broken === 'lost-tail-grants'
    const isOwnRecord = w.epoch > 0 && w.epoch % 2 !== index
    const mayClaim = w.epoch >= 0 && (hasTail ? !isBehind || broken === 'no-fetch' : isOwnRecord)
    const mayVote = peer.epoch === 0 && (!peer.isEmpty || broken === 'empty-member-votes')
    if (me.disk.length >= this.#length) return
    for (let epoch = Math.max(me.voted, last(me.disk)) + 1; epoch <= this.#epochs; epoch += 1) {
      if (epoch % 2 === index) continue
      const begun = { epoch, log: me.disk + epoch }
      if (mayClaim && epoch > w.epoch)
        yield [`claims ${epoch}`, next(begun, {}, { w: { ...w, epoch } })]
      const isAbove = epoch > Math.max(peer.voted, last(peer.disk))
      if (!mayVote || !isAbove || this.#isLater(peer.disk, me.disk)) continue
      const voted = broken === 'vote-not-stored' ? {} : { voted: epoch }
      yield [`is elected for ${epoch}`, next({ ...begun, voted: epoch }, voted)]
    }
  }

  *#asPrimary(view) {
    const { me, peer, w, done, next } = view
    const { log, epoch, disk } = me
    const broken = this.#broken
    // The log notes the base only with a later write.
    yield ['crashes or steps down', next({ ...idle, base: me.pruned })]
    if (log.length < this.#length) yield ['numbers', next({ log: log + epoch })]
    if (disk.length < log.length) yield ['writes', next({ disk: log.slice(0, disk.length + 1) })]
    yield* this.#replicate(view)
    yield* this.#upload(view)
    const isFollowed = peer.epoch === 0 && last(peer.disk) === epoch && peer.voted <= epoch
    const mayRecord = w.epoch >= 0 || isFollowed || broken === 'solo-restores-record'
    if (w.epoch < epoch && mayRecord) yield ['records', next({}, {}, { w: { ...w, epoch } })]
    const isConfirmed = isFollowed || (w.epoch >= 0 && w.epoch <= epoch)
    if ((isConfirmed || broken === 'unconfirmed-read') && !log.startsWith(done))
      yield ['reads', next({}, {}, { done: 'stale' })]

    const second = broken === 'commit-on-one-disk' ? 99 : Math.max(me.peerAck, me.witnessAck)
    const committed = Math.min(disk.length, second)
    if (committed < (broken === 'commit-before-epoch-entry' ? 1 : startOf(me))) return
    const answered = log.slice(0, committed)
    const all = done.startsWith(answered) ? done : answered.startsWith(done) ? answered : 'fork'
    yield [`commits ${committed}`, next({ base: Math.max(me.base, committed) }, {}, { done: all })]
  }

  /** A follower whose log is no prefix gets a snapshot, which the primary's disk has. */
  *#replicate({ me, peer, next }) {
    const { log, epoch, disk } = me
    const isInformed = peer.isInformed || this.#broken === 'empty-member-follows-anyone'
    if (peer.epoch !== 0 || !isInformed || epoch < Math.max(peer.voted, last(peer.disk))) return
    if (peer.isEmpty || !log.startsWith(peer.disk)) {
      const { length } = disk
      const installed = { disk, base: length, pruned: length, isEmpty: false, isInformed: true }
      if (length >= startOf(me)) yield ['sends a snapshot', next({ peerAck: length }, installed)]
      return
    }
    const to = Math.min(log.length, peer.disk.length + 1)
    const base = Math.max(peer.base, Math.min(to, disk.length))
    yield ['replicates', next({ peerAck: to }, { disk: log.slice(0, to), base })]
  }

  /** A tail that this log does not continue, or that ends before the base, begins anew there. */
  *#upload({ me, w, next }) {
    const { log, epoch, disk } = me
    const broken = this.#broken
    if (w.epoch !== epoch && (broken !== 'no-seal' || w.epoch < epoch)) return
    const base = broken === 'base-is-own-end' ? disk.length : me.base
    const continues = w.readyAt !== lostTail.readyAt && log.startsWith(w.log)
    if (!continues || w.log.length < base) {
      const readyAt = isOpen(w) || broken === 'partial-tail-grants' ? 0 : disk.length
      const restarted = { epoch: w.epoch, base, log: log.slice(0, base), readyAt }
      return yield ['restarts the tail', next({ witnessAck: base }, {}, { w: restarted })]
    }
    const to = Math.min(w.log.length + 1, (broken === 'send-before-own-disk' ? log : disk).length)
    if (to < w.log.length) return
    yield ['uploads', next({ witnessAck: to }, {}, { w: { ...w, log: log.slice(0, to) } })]
  }

  #violation({ m, w, done, hasLost }): string | undefined {
    if (done === 'fork') return 'two primaries have answered differently'
    if (done === 'stale') return 'a read has missed an answered entry'
    if (hasLost) return undefined
    for (let length = 1; length <= done.length; length += 1) {
      const has = (log) => log.startsWith(done.slice(0, length))
      const copies =
        m.filter(({ disk }) => has(disk)).length + Number(has(w.log) && length > w.base)
      if (copies < 2) return 'an answered entry is on one disk'
    }
    for (const each of m) {
      const isBehind = this.#isLater(w.log, each.disk)
      if (isBehind && !canFetch(each, w)) return 'a member and the witness cannot continue'
      if (!(isBehind ? w.log : each.disk).startsWith(done))
        return 'a member and the witness would lose an entry'
    }
    const [a, b] = m.map(({ disk }) => disk)
    return (this.#isLater(a, b) ? a : b).startsWith(done) ? undefined : 'both would lose an entry'
  }
}

/** The length of a primary's log up to its epoch entry. */
const startOf = ({ log, epoch }) => log.indexOf(String(epoch)) + 1

const canFetch = ({ disk, pruned }, w) => common(disk, w.log) >= Math.max(w.base, pruned)

function stepsOf(path): string[] {
  return path ? [...stepsOf(path.before), path.label] : []
}
