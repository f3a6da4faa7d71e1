/**
 * The receivers of a simulated pair. Each deduplicates outputs and confirms them after a delay.
 *
 * A receiver can be down (refuses) or stuck (never answers), and a confirmation can be lost. What a
 * sender wrote just before its death may or may not arrive.
 */

import type { Output } from '#lib/api/options.js'
import { createReceiver } from '#lib/receiver/index.js'
import type { SimMember } from '#lib/sim/member.js'
import { millis } from '#lib/util/branded.js'
import { streamOf } from './random.js'
import { divergingChannel, type State } from './swarm/app.js'
import type { World } from './world.js'

const keyOf = ({ history, channel, number }: Output) => `${history} ${channel} ${number}`

export class Sink {
  /** What the helper let through, by history and channel. */
  readonly streams = new Map<string, Uint8Array[]>()
  /** Channels whose receiver refuses, and whose receiver never answers. */
  readonly down = new Set<string>()
  readonly stuck = new Set<string>()
  /** Channels whose receiver takes outputs, but whose confirmations are lost. */
  readonly unconfirmed = new Set<string>()
  /** Members that reach no receiver, and get no answer. */
  readonly cutOff = new Set<string>()
  /** Outputs that a receiver has said it has. None may be sent again. */
  readonly reported = new Set<string>()
  /** Every call of `deliver`. */
  readonly begun: { readonly id: string; readonly epoch: number }[] = []
  /** Every receiver refuses. */
  isDown = false
  /** The receivers confirm whatever comes, as they must once numbers have been used twice. */
  takesAll = false
  readonly #world: World
  readonly #random: () => number
  readonly #receiver = createReceiver()
  /** When the last output of a channel of a member arrives: one connection each, in order. */
  readonly #arrivals = new Map<string, number>()

  constructor(world: World) {
    this.#world = world
    this.#random = streamOf(world.settings.seed, 'deliver')
  }

  /** `deliver` of the application. */
  deliver(output: Output, member: SimMember<State>): Promise<void> | undefined {
    const { settings, outputs, doubts } = this.#world
    const by = member.name
    outputs.begun(by, output)
    doubts.begun(output)
    this.begun.push({ id: member.id, epoch: output.epoch })
    if (this.reported.size > 0 && this.reported.has(keyOf(output))) {
      this.#world.findings.report('S3', `${keyOf(output)} was resent although the receiver has it`)
    }
    if (this.cutOff.has(member.id)) {
      this.#world.alarms.onFailure('delivery', member.id)
      return new Promise(() => {})
    }
    const kind = settings.throwing + settings.synchronous > 0 ? this.#random() : 1
    if (kind < settings.throwing) {
      this.#fail(output, member)
      throw new Error('thrown in the call')
    }
    if (kind < settings.throwing + settings.synchronous && !this.stuck.has(output.channel)) {
      if (this.#take(output)) {
        doubts.sent(by, output)
        return undefined
      }
      this.#fail(output, member)
      throw new Error('refused in the call')
    }
    return this.#send(output, member)
  }

  /** `wasReceived` of the application. */
  async wasReceived(output: Output, { clock }: SimMember<State>): Promise<boolean> {
    const delay = millis(this.#world.settings.deliverMs * (0.5 + this.#random()))
    await new Promise<void>((resolve) => clock.setTimer(delay, resolve))
    const { length } = this.streams.get(`${output.history} ${output.channel}`) ?? []
    if (output.number <= length) this.reported.add(keyOf(output))
    return output.number <= length
  }

  #send(output: Output, member: SimMember<State>): Promise<void> {
    const { clock, settings, doubts } = this.#world
    const by = member.name
    const delay = () => settings.deliverMs * (0.5 + this.#random())
    const key = `${by} ${output.channel}`
    const now = clock.now()
    const arrival = Math.max(this.#arrivals.get(key) ?? 0, now + delay())
    this.#arrivals.set(key, arrival)
    return new Promise((resolve, reject) => {
      clock.setQuietTimer(millis(arrival - now), () => {
        if (this.stuck.has(output.channel))
          return this.#world.alarms.onFailure('delivery', member.id)
        const isLost = !member.isAlive && this.#random() < 0.5
        const isTaken = !isLost && this.#take(output) && this.#random() >= settings.lost
        clock.setTimer(millis(delay()), () =>
          member.act(() => {
            if (isTaken) {
              doubts.sent(by, output)
              return resolve()
            }
            this.#fail(output, member)
            reject(new Error('not confirmed'))
          }),
        )
      })
    })
  }

  #fail(output: Output, { id, name }: SimMember<State>): void {
    this.#world.outputs.failed(name, output)
    this.#world.alarms.onFailure('delivery', id)
  }

  /** True: confirmed. */
  #take(output: Output): boolean {
    if (this.isDown || this.down.has(output.channel)) return false
    if (this.takesAll) return true
    const verdict = this.#receiver.take(output)
    if (verdict.type === 'fork' && output.channel !== divergingChannel) {
      this.#world.findings.report('S3', `fork at ${output.channel} ${output.number}`)
    }
    if (verdict.type === 'new') {
      const key = `${output.history} ${output.channel}`
      const stream = this.streams.get(key)
      if (stream) stream.push(output.data)
      else this.streams.set(key, [output.data])
    }
    if (this.unconfirmed.has(output.channel)) return false
    return verdict.type === 'new' || verdict.type === 'known'
  }
}
