/** Asks everything that a member's settings name whether the member is in sync. Changes nothing. */

import { setTimeout as sleep } from 'node:timers/promises'
import { reasonOf } from '../../api/errors.js'
import { openArbiter } from '../../arbiter/open.js'
import { OperatorClient } from '../../operator/client.js'
import type { MemberStatus } from '../../operator/status.js'
import { systemClock, timeoutSignal } from '../../runtime/clock.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { formatAddress } from '../../util/net.js'
import type { MemberSettings } from '../member-config.js'
import { connectableUrl } from '../output.js'
import { isAuthError } from '../query.js'
import { folderHolder } from './folder-holder.js'
import { type Evidence, judge, type Warning } from './sync-check.js'

export interface Probe {
  readonly warning: Warning | undefined
  /** The member's own report, if it gave one. */
  readonly status: MemberStatus | undefined
}

/** Lets a running member write what it had accepted when the command began. */
const flushWaitMs = 250
/** Together more than the second after which a member calls its disk failing. */
const maxFlushWaits = 6
/** The same as that of an operator request. */
const arbiterTimeoutMs = 2_000

/** Resolves once a member that is in sync has written the frames of `status`. Never rejects. */
export async function probeMember(settings: MemberSettings, folder: string): Promise<Probe> {
  const sources = new Sources(settings, folder)
  let evidence = await sources.gather()
  // A switchover, or the change to a new log, looks like this for a moment.
  if (judge(evidence)?.kind === 'not-in-sync') {
    await sleep(flushWaitMs)
    evidence = await sources.gather()
  }
  const warning = judge(evidence)
  const status = typeof evidence.own === 'object' ? evidence.own : undefined
  await sleep(flushWaitMs)
  if (warning === undefined && status !== undefined) await sources.awaitDisk(status)
  return { warning, status }
}

class Sources {
  readonly #settings: MemberSettings
  readonly #folder: string
  /** The reply of each member that rejected the token. Repeating the request would lock this host out. */
  readonly #refusals = new Map<MemberId, string>()

  constructor(settings: MemberSettings, folder: string) {
    this.#settings = settings
    this.#folder = folder
  }

  async gather(): Promise<Evidence> {
    const { member } = this.#settings.config
    const [own, peer, record] = await Promise.all([
      this.#status(member),
      this.#status(peerOf(member)),
      this.#record().catch(reasonOf),
    ])
    return { member, folder: this.#folder, holder: folderHolder(this.#folder), own, peer, record }
  }

  async awaitDisk({ member, counts, storage }: MemberStatus): Promise<void> {
    for (let waits = 1; storage?.unwrittenFrames && waits < maxFlushWaits; waits += 1) {
      const now = await this.#status(member)
      if (typeof now !== 'object') return
      if (now.counts.whole - (now.storage?.unwrittenFrames ?? 0) >= counts.whole) return
      await sleep(flushWaitMs)
    }
  }

  async #status(id: MemberId): Promise<Evidence['own']> {
    const { config, operatorConfig: operator } = this.#settings
    if (operator === undefined || this.#refusals.has(id)) return this.#refusals.get(id)
    // Port 0 lets the system choose, so the settings do not tell the address.
    const own =
      operator.port === 0 ? undefined : connectableUrl(`http://${formatAddress(operator)}`)
    const url = id === config.member ? own : operator.peer
    if (url === undefined) return undefined
    try {
      const client = new OperatorClient(new URL(url), operator.token)
      const status = await client.memberStatus()
      if (status.pair === config.pair && status.member === id) return status
      return `${client.url.host} is member ${status.member} of ${JSON.stringify(status.pair)}`
    } catch (error) {
      if (isAuthError(error)) this.#refusals.set(id, reasonOf(error))
      return reasonOf(error)
    }
  }

  async #record(): Promise<Evidence['record']> {
    const { pair, member, secrets, arbiter: choice } = this.#settings.config
    const owner = { pair, member, secrets, clock: systemClock, random: Math.random }
    const arbiter = await openArbiter(choice, owner)
    const signal = timeoutSignal(arbiterTimeoutMs)
    try {
      return await arbiter?.read(signal)
    } catch (error) {
      if (!signal.aborted) throw error
      return `${arbiter?.name} has not answered within ${arbiterTimeoutMs} ms`
    } finally {
      await arbiter?.close()
    }
  }
}
