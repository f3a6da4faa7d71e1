/** The operator of `npm run sim -- --disks`, who follows docs/STORAGE.md and acts only if the pair waits. */

import type { SimMember } from '#lib/sim/member.js'
import { type MemberId, peerOf } from '#lib/util/branded.js'
import type { CopyCheck } from '../check/copies.js'
import type { Dice } from '../storage/dice.js'
import type { State } from '../storage/judge.js'
import { ids, type World } from '../world.js'

type Member = SimMember<State>

/** Longer than the members need to give up on the arbiter, to restore its record or to step down. */
const patienceMs = 3_000
/** Each fault of a round may need its own remedy. */
const maxRemedies = 4

export class Operator {
  readonly counts = { choices: 0, forces: 0 }
  readonly #world: World<State>
  readonly #dice: Dice
  readonly #check: CopyCheck
  /** How a process has first refused its primary's state, and whether that had accepted anything. */
  readonly #refusals = new WeakMap<Member, { code: string; hasWorked: boolean }>()

  constructor(world: World<State>, dice: Dice, check: CopyCheck) {
    this.#world = world
    this.#dice = dice
    this.#check = check
    world.on('fault', (member, { code }) => {
      if (!/_STORAGE_(NEWER|FOREIGN)$/.test(code) || this.#refusals.has(member)) return
      this.#refusals.set(member, { code, hasWorked: check.hasPrimaryWorked })
    })
    world.on('event', (member, { role }) => {
      if (role !== undefined && role !== 'loading') this.#refusals.delete(member)
    })
  }

  /** Brings the pair back. It is a violation if that needs an operator after a `harmless` fault. */
  async restore(harmless?: string): Promise<void> {
    const world = this.#world
    for (let left = maxRemedies; !(await this.#pairsByItself()); left -= 1) {
      if (harmless !== undefined || left === 0) {
        const text = harmless ? `${harmless} needs an operator` : 'the documented remedies fail'
        return world.findings.report('S6', `${text}: ${world.describe()}`)
      }
      await (this.#refuser ? this.#choose(this.#refuser) : this.#force())
    }
  }

  get #refuser(): Member | undefined {
    const { primary, members } = this.#world.pair
    return primary && members.find((each) => each !== primary && this.#refusals.has(each))
  }

  async #pairsByItself(): Promise<boolean> {
    const world = this.#world
    const { pair, clock, availability } = world
    const startedAt = clock.now()
    let busyAt = startedAt
    await world.until(() => {
      world.start(...ids)
      const isJoining = pair.primary !== undefined && this.#refuser === undefined
      const isBusy = isJoining || !availability.health.areReplaysOver
      if (isBusy) busyAt = clock.now()
      return pair.isPaired || clock.now() - busyAt > patienceMs / (this.#refuser ? 3 : 1)
    }, 20_000)
    return pair.isPaired
  }

  /** One member refuses the primary's state, and either state may be kept. */
  async #choose(refuser: Member): Promise<void> {
    const world = this.#world
    const { primary } = world.pair
    const { code, hasWorked } = this.#refusals.get(refuser)
    const isForeign = code.endsWith('FOREIGN')
    if (!isForeign && !hasWorked && refuser.server.storage.status.state === 'ok')
      world.findings.report('S6', `${primary.id} has accepted nothing, and does not yield`)
    const [kept, other] = this.#dice.oneOf([primary, refuser], [refuser, primary])
    world.note(`the operator keeps the state of ${kept.id}`)
    this.counts.choices += 1
    this.#onDoubt()
    await world.close(other.id)
    await world.until(() => world.availability.health.areReplaysOver)
    this.#check.onChoice(kept)
    if (kept === primary || isForeign) this.#moveFilesAway(other.id)
    if (kept !== primary) await this.#tryForce(kept.id)
  }

  /** Both wait. The command refuses a member whose files cannot be used, or whose peer is better. */
  async #force(): Promise<void> {
    const world = this.#world
    const endOf = ({ server, state }: Member) =>
      server.storage.status.logEnd ?? { epoch: 0, frames: 0, ...state.stored }
    const lead = (one, other) => one.epoch - other.epoch || one.frames - other.frames
    const members = world.pair.members.toSorted((one, other) => lead(endOf(other), endOf(one)))
    this.counts.forces += 1
    this.#onDoubt()
    for (const { id } of members) if (await this.#tryForce(id)) return
    const unusable = members.findLast(({ server }) => server.storage.status.state === 'unusable')
    if (unusable === undefined) return
    await world.close(unusable.id)
    this.#check.onChoice(world.pair.member(peerOf(unusable.id)))
    this.#moveFilesAway(unusable.id)
  }

  async #tryForce(id: MemberId): Promise<boolean> {
    const world = this.#world
    await world.run(300)
    await world.until(() => world.availability.health.areReplaysOver)
    if (world.pair.primary === undefined) world.force(id)
    await world.run(50)
    await world.until(() => world.availability.health.areReplaysOver)
    return world.until(() => world.pair.primary, 1_000)
  }

  #moveFilesAway(id: MemberId): void {
    this.#world.note(`the operator moves the files of ${id} away`)
    this.#world.disks[id].wipe()
    this.#check.onHarm(id)
  }

  #onDoubt(): void {
    // STORAGE.md: "The arbiter cannot reveal every old copy."
    this.#world.judge.maySetBack = true
    this.#world.judge.excuses.isInDoubt = true
  }
}
