/**
 * S10: no answered input is lost without an operator while an intact copy exists.
 *
 * An input that a primary lacks is not lost yet. It is lost when the last member that holds it gives
 * it up, or when the run ends without it. An input is identified by the frame that was answered, so a
 * resent input in another state does not hide the loss.
 *
 * A member holds what was last seen in its state. A fault of its files voids that once the process
 * has ended, until a recovery shows what is left.
 */

import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import type { Acceptance } from '../storage/excuses.js'
import type { State } from '../storage/judge.js'
import type { World } from '../world.js'

interface Answer {
  readonly input: string
  readonly at: number
  /** For each member that holds it, the period in which it has got it. */
  readonly holders: Map<MemberId, Pick<Acceptance, 'from' | 'to'>>
  /** The members whose logs cannot show it as committed: they crashed too soon, or were loading. */
  readonly unaware: Set<MemberId>
}

/** A log shows a frame as committed after this long, and the steps of two writes. */
const commitLagMs = 100
const commitLagSteps = 40

export class CopyCheck {
  /** Answered inputs, by how they have left the pair. */
  readonly counts = {
    destroyed: 0,
    'given up by operator': 0,
    'unlogged-commit': 0,
    'set aside': 0,
  }
  readonly #world: World<State>
  /** By the key of their frames. */
  readonly #answers = new Map<string, Answer>()
  /** The members whose files may lack what they have in memory. */
  readonly #harmed = new Set<MemberId>()
  /** The frames with which the last primary has begun, and whether it has gone beyond them. */
  #promotion = { member: undefined, frames: 0, hasWorked: false, isOver: false }
  /** How many reports of orphans precede the present join. */
  #seenOrphans = 0

  constructor(world: World<State>) {
    this.#world = world
    world.judge.onAccepted = (input, acceptance) => this.#onAnswer(input, acceptance)
    world.on('exit', (id, isClean) => this.#onExit(id, isClean))
    world.on('event', (member, event) => event.type === 'role' && this.#onRole(member, event))
  }

  /** Whether the last primary has numbered a frame of its own. */
  get hasPrimaryWorked(): boolean {
    const promotion = this.#promotion
    const { member, frames } = promotion
    promotion.hasWorked ||= member?.role === 'primary' && member.server.replica.frames > frames
    return promotion.hasWorked
  }

  /** Call when files of `id` are damaged, shortened or replaced. */
  onHarm(id: MemberId): void {
    this.#harmed.add(id)
    if (this.#world.pair.member(id) === undefined) this.#onExit(id, true)
  }

  /** The members have had the time to repair their files. */
  onRepaired(): void {
    this.#harmed.clear()
  }

  /** The operator has chosen the state of `member`, and gives up everything else. */
  onChoice(member: SimMember<State>): void {
    const frames = this.#framesOf(member)
    for (const key of this.#answers.keys()) {
      if (frames.has(key)) continue
      this.#answers.delete(key)
      // FAILURE-MODEL.md: "only if an operator or a policy has chosen another state"
      this.counts['given up by operator'] += 1
    }
  }

  hasSetAside(id: MemberId): boolean {
    const isReport = ({ error }) => error.code === 'ERR_HOTPAIR_STORAGE_SET_ASIDE'
    return this.#world.faults.some((fault) => fault.id === id && isReport(fault))
  }

  atEnd(): void {
    const { primary } = this.#world.pair
    if (primary === undefined) return
    const frames = this.#framesOf(primary)
    for (const [key, { input, at, holders }] of this.#answers) {
      if (frames.has(key)) continue
      // WITHOUT-TABLES.md: "An accepted input survives while a member that holds it is primary or in sync."
      if (holders.size === 0) this.counts.destroyed += 1
      else this.#report(`the run ends without ${input}, answered at ${at.toFixed(1)} ms`)
    }
  }

  #onAnswer(input: string, { from, to }: Acceptance): void {
    const { pair, judge } = this.#world
    const holding = pair.members.flatMap((member) => {
      const state = member.role === 'primary' && this.#world.stateOf(member)
      const key = state && judge.frameOf(input, state)
      return key ? [{ member, key }] : []
    })
    // A deposed primary that has not heard of it may have numbered the same input, but cannot answer.
    // Nor can one that has begun a second state, and has stored no frame of it.
    const rank = ({ server, state }) => (server.storage?.durableFrameNo === 0 ? 0 : state.epoch)
    holding.sort((one, other) => rank(other.member) - rank(one.member))
    for (const { member, key } of holding.slice(0, 1)) {
      if (this.#answers.has(key)) continue
      const peer = pair.member(peerOf(member.id))
      const isPaired = member.mode === 'paired' && peer?.role === 'standby'
      const holders = new Map(
        (isPaired ? [member, peer] : [member]).map(({ id }) => [id, { from, to }]),
      )
      this.#answers.set(key, { input, at: to, holders, unaware: new Set() })
      this.#promotion.hasWorked = this.hasPrimaryWorked
    }
  }

  #onExit(id: MemberId, isClean: boolean): void {
    const { judge, clock, settings } = this.#world
    const isHarmed = this.#harmed.delete(id)
    this.#promotion.hasWorked = this.hasPrimaryWorked
    const loggedBy = clock.now() - commitLagMs - commitLagSteps * settings.diskMs
    for (const { at, holders, unaware } of this.#answers.values()) {
      if (!holders.has(id)) continue
      if (!isClean && at > loggedBy) unaware.add(id)
      const isUnwritten = judge.excuses.find({ ...holders.get(id), holders: [id] }) === 'crash'
      if (isHarmed || isUnwritten) holders.delete(id)
      // STORAGE.md: "like the last ones of a crashed primary or loading member"
      if (isUnwritten && !holders.has(peerOf(id))) unaware.add(peerOf(id))
    }
  }

  #onRole(member: SimMember<State>, { role, from, cause }): void {
    const { id, server } = member
    const former = this.#promotion
    if (member === former.member && from === 'primary')
      former.hasWorked ||= server.replica.frames > former.frames
    // Until it has followed or led its peer, a restarted primary still has its earlier work.
    if (role === 'standby' || (role === 'loading' && id === former.member?.id)) former.isOver = true
    const isInSync = role === 'primary' || role === 'standby'
    if (cause === 'forced') this.onChoice(member)
    if (!isInSync && (role === 'stopped' || server.storage.status.state !== 'ok')) return
    const frames = this.#framesOf(member)
    const now = this.#world.clock.now()
    const dropped = []
    for (const [key, answer] of this.#answers) {
      const { holders } = answer
      // A deposed primary may have numbered the same frame by chance, without having logged it.
      const isOnDisk = isInSync || from === 'starting'
      if (frames.has(key) && !holders.has(id) && isOnDisk) holders.set(id, { from: now, to: now })
      else if (!frames.has(key) && isInSync && holders.delete(id)) dropped.push(answer)
    }
    this.#onGivenUp(
      id,
      dropped.filter(({ holders }) => holders.size === 0),
    )
    if (role === 'standby') this.#seenOrphans = this.#world.orphans.length
    if (role !== 'primary') return
    const hasWorked = former.hasWorked && !former.isOver && former.member.id === id
    this.#promotion = { member, frames: server.replica.frames, hasWorked, isOver: false }
  }

  #onGivenUp(id: MemberId, lost: readonly Answer[]): void {
    const [first] = lost
    if (first === undefined) return
    const isReported = this.#world.orphans.slice(this.#seenOrphans).some((each) => each.id === id)
    if (this.hasSetAside(id)) {
      // FAILURE-MODEL.md: "That member has then begun 64 epochs before its peer returns"
      this.counts['set aside'] += lost.length
    } else if (lost.every(({ unaware }) => unaware.has(id)) && isReported) {
      // FAILURE-MODEL.md: "One disk loses exactly the calls of the last 100 ms"
      this.counts['unlogged-commit'] += lost.length
      this.#world.note(`${id} drops ${lost.length} inputs that its log does not show as committed`)
    } else {
      const what = `${lost.length} inputs from ${first.input}, answered at ${first.at.toFixed(1)} ms`
      this.#report(`${id} has given up the last copy of ${what}`)
    }
    for (const [key, answer] of this.#answers) if (lost.includes(answer)) this.#answers.delete(key)
  }

  #framesOf(member: SimMember<State>): Set<string> {
    const state = this.#world.stateOf(member)
    return state ? this.#world.judge.framesOf(state) : new Set()
  }

  #report(text: string): void {
    this.#world.findings.report('S10', text)
  }
}
