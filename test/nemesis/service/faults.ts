/**
 * The faults of a run with `--service`, and their seeded schedule.
 *
 * A round is one fault, or two or three that overlap. It begins with a pair that is in sync, and
 * "primary" and "standby" name the members that had those roles then.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { MemberId } from 'hotpair'
import type { Random } from '../../../examples/demo/random.js'
import type { Namespaces } from '../../process/netns/namespaces.js'
import { peerOf } from '../../support/process-pair.js'
import { isNetworkFaultName, type NetworkFaultName, networkFaults } from '../faults.js'
import type { Cluster } from './cluster.js'
import { copyFiles, flipBit, shortenLog } from './damage.js'

/** One fault of a round. */
export interface Step {
  readonly name: Exclude<ServiceFault, 'overlap'>
  /** Since the start of the round. */
  readonly atMs: number
  /** The length of a pause or a network fault, or the time until a restart. */
  readonly lastsMs: number
  /** Whether the primary starts first, after both members were down. */
  readonly isPrimaryFirst: boolean
  /** Where damage hits the files, from 0 to 1. */
  readonly place: number
}

export interface Round {
  readonly name: ServiceFault
  /** The time without a fault before the round. */
  readonly restMs: number
  readonly steps: readonly Step[]
}

const processFaults = {
  kill: (it, step) => it.restart([it.primary], 'kill', step),
  'kill-standby': (it, step) => it.restart([it.standby], 'kill', step),
  'kill-both': (it, step) => it.restart([it.primary, it.standby], 'kill', step),
  stop: (it, step) => it.pause(it.primary, step),
  'stop-standby': (it, step) => it.pause(it.standby, step),
  close: (it, step) => it.restart([it.primary], 'close', step),
  'close-standby': (it, step) => it.restart([it.standby], 'close', step),
  'close-both': (it, step) => it.restart([it.primary, it.standby], 'close', step),
  'close-both-reverse': (it, step) => it.restart([it.standby, it.primary], 'close', step),
  wipe: (it, step) => it.restart([it.primary], 'wipe', step),
  'wipe-standby': (it, step) => it.restart([it.standby], 'wipe', step),
  flip: (it, step) => it.damage(it.primary, flipBit, step),
  'flip-standby': (it, step) => it.damage(it.standby, flipBit, step),
  shorten: (it, step) => it.damage(it.primary, shortenLog, step),
  'shorten-standby': (it, step) => it.damage(it.standby, shortenLog, step),
  revert: (it, step) => it.revert(it.primary, step),
  'revert-standby': (it, step) => it.revert(it.standby, step),
  switchover: (it) => it.switchover(),
} satisfies Record<string, (injector: Injector, step: Step) => Promise<void>>

/** The network faults that separate hosts. None depends on which link carries replication. */
const partitions = [
  ...['cut', 'unplug', 'reject', 'deaf-standby', 'deaf-primary', 'flap', 'cut-world-primary'],
  ...['arbiter-cut-primary', 'cut-slowly', 'alone-standby', 'alone-primary', 'cut-all'],
] as const satisfies readonly NetworkFaultName[]

export type ServiceFault =
  keyof typeof processFaults | (typeof partitions)[number] | 'arbiter-killed' | 'overlap'

export function serviceFaults(hasNetwork: boolean): readonly ServiceFault[] {
  const ofProcesses = Object.keys(processFaults) as ServiceFault[]
  return [...ofProcesses, 'arbiter-killed', ...(hasNetwork ? partitions : []), 'overlap']
}

export const isPartition = (name: string): boolean => partitions.some((each) => each === name)
const isWipe = (name: string): boolean => name.startsWith('wipe')
export const isDamage = (name: string): boolean => /^(flip|shorten|revert)/.test(name)

/** A fault's length in detection windows. The shortest end before the peer can notice them. */
const windows = [0.2, 4] as const
/** Twice the default deadline of a switchover. */
const switchoverTimeoutMs = 10_000

/**
 * Endless rounds. Each pass has every selected fault once and, with `overlap`, as many overlaps.
 * These combine the other selected faults.
 */
export function* schedule(
  selected: readonly ServiceFault[],
  { random, windowMs }: { readonly random: Random; readonly windowMs: number },
): Generator<Round> {
  const singles = selected.filter((name) => name !== 'overlap')
  const overlaps = selected.includes('overlap') ? singles.map(() => 'overlap' as const) : []
  for (;;) {
    for (const name of random.shuffled([...singles, ...overlaps])) {
      let atMs = 0
      const steps = (name === 'overlap' ? combination(singles, random) : [name]).map((each) => {
        const lastsMs = Math.round(windowMs * random.between(...windows))
        const [isPrimaryFirst, place] = [random.next() < 0.5, isDamage(each) ? random.next() : 0]
        const step = { name: each, atMs, lastsMs, isPrimaryFirst, place }
        // The next fault begins during this one. A switchover takes milliseconds.
        atMs += Math.round(random.next() * (each === 'switchover' ? 20 : lastsMs))
        return step
      })
      yield { name, restMs: Math.round(random.between(200, 900)), steps }
    }
  }
}

/**
 * Two or three faults that the pair must survive together without an operator. The kind of each is
 * drawn first, so that the many forms of a kill, a clean stop or a partition leave room for pauses.
 */
function combination(names: readonly Step['name'][], random: Random): Step['name'][] {
  const kindOf = (name: string) => (isPartition(name) ? 'partition' : name.split('-')[0])
  const chosen: Step['name'][] = []
  for (let left = random.next() < 0.5 ? 2 : 3; left > 0; left--) {
    const allowed = names.filter((name) => {
      // Without its peer, a member may start from an older state, and an operator must choose.
      if (isDamage(name)) return false
      // After another fault, the wiped disk might hold the only complete state.
      if (isWipe(name)) return chosen.length === 0
      // The end of a network fault restores the whole network.
      return isPartition(name) ? !chosen.some(isPartition) : !chosen.includes(name)
    })
    const [kind] = random.shuffled([...new Set(allowed.map(kindOf))])
    chosen.push(...random.shuffled(allowed.filter((name) => kindOf(name) === kind)).slice(0, 1))
  }
  return chosen
}

/** Whether the round can kill the last member that holds an answered call in memory. */
export function mayCrashLastCopy({ steps }: Round): boolean {
  const names = steps.map(({ name }) => name).filter((name) => name !== 'arbiter-killed')
  const hasKill = names.some((name) => name.startsWith('kill') || isWipe(name))
  return names.includes('kill-both') || (hasKill && names.length > 1)
}

export interface InjectorParts {
  readonly pair: Cluster
  readonly network: Namespaces | undefined
  readonly primary: MemberId
  readonly log: (text: string) => void
  readonly signal: AbortSignal
}

/** Injects one round. */
export class Injector {
  readonly primary: MemberId
  readonly standby: MemberId
  /** When a member was last killed, from `performance.now()`. */
  killedAt = 0
  isSwitchoverRefused = false
  readonly #parts: InjectorParts
  /** Resolves when the faults that have taken this member down so far have started it again. */
  readonly #restarts = new Map<MemberId, Promise<unknown>>()

  constructor(parts: InjectorParts) {
    this.#parts = parts
    this.primary = parts.primary
    this.standby = peerOf(parts.primary)
  }

  /** Resolves when every fault is over and every process runs again. */
  async inject({ steps }: Round): Promise<void> {
    await Promise.all(
      steps.map(async (step) => {
        if (step.atMs > 0) await this.#sleep(step.atMs)
        await this.#injectOne(step)
      }),
    )
  }

  async pause(member: MemberId, { lastsMs }: Step): Promise<void> {
    this.#parts.pair.signal(member, 'SIGSTOP')
    await this.#sleep(lastsMs)
    this.#parts.pair.signal(member, 'SIGCONT')
  }

  /** Takes members down and starts them again. One that is already down is hit on its return. */
  restart(members: readonly MemberId[], how: 'kill' | 'close' | 'wipe', step: Step): Promise<void> {
    const { pair, signal } = this.#parts
    const earlier = members.map((member) => this.#restarts.get(member))
    const done = Promise.all(earlier).then(async () => {
      signal.throwIfAborted()
      if (how === 'close') {
        for (const member of members) await pair.end(member, 'SIGTERM')
      } else {
        await Promise.all(members.map((member) => pair.end(member, 'SIGKILL')))
        this.killedAt = performance.now()
      }
      if (how === 'wipe') for (const member of members) await pair.wipe(member)
      const isInOrder = step.isPrimaryFirst === (members[0] === this.primary)
      for (const member of isInOrder ? members : members.toReversed()) {
        await this.#sleep(step.lastsMs / members.length)
        await pair.start(member)
      }
    })
    for (const member of members) this.#restarts.set(member, done)
    return done
  }

  /** Kills a member, and changes its files before it starts again. */
  async damage(
    member: MemberId,
    change: (folder: string, place: number) => string,
    { lastsMs, place }: Step,
  ): Promise<void> {
    const { pair, log } = this.#parts
    await pair.end(member, 'SIGKILL')
    log(change(pair.diskOf(member), place))
    await this.#sleep(lastsMs)
    await pair.start(member)
  }

  /** The member restarts from a snapshot of its volume, which is as old as the fault lasts. */
  async revert(member: MemberId, step: Step): Promise<void> {
    const { pair } = this.#parts
    pair.signal(member, 'SIGSTOP')
    const putBack = copyFiles(pair.diskOf(member))
    pair.signal(member, 'SIGCONT')
    await this.#sleep(step.lastsMs)
    await this.damage(member, putBack, step)
  }

  async switchover(): Promise<void> {
    const { pair, log } = this.#parts
    try {
      await pair.operatorOf(this.primary).switchover({ to: this.standby }, switchoverTimeoutMs)
    } catch (error) {
      this.isSwitchoverRefused = true
      log(`no switchover: ${error.message}`)
    }
  }

  async #injectOne(step: Step): Promise<void> {
    const { name, lastsMs } = step
    if (!isNetworkFaultName(name)) return processFaults[name](this, step)
    const { pair, network, primary, log, signal } = this.#parts
    const { description, inject } = networkFaults[name]
    log(description)
    await inject({ network, primary, data: 'link0', lastsMs, arbiter: pair.arbiter, signal })
    log(`${name} is over`)
  }

  #sleep(ms: number): Promise<void> {
    return sleep(ms, undefined, { signal: this.#parts.signal })
  }
}
