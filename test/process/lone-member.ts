/**
 * A member process without replication, for tests of the demo's source, sink and evaluation.
 *
 * Member a processes and delivers by itself and claims to be paired. Member b claims to be the
 * standby, but accepts nothing and never replies. This gives the tests a working member, a stuck
 * one, and a fault that the pair does not survive.
 */

import { checksum } from '#lib/receiver/index.js'
import { historyId } from '#lib/util/branded.js'
import { openIntake } from '../../examples/demo/intake.js'
import type { Command, MemberSettings, Report } from '../../examples/demo/messages.js'
import { SinkLink } from '../../examples/demo/sink-link.js'
import { statistics } from '../../examples/statistics.js'

function report(message: Report): void {
  process.send?.(message)
}

function forbidden(): never {
  throw new Error('not in this test')
}

// Processes at once and delivers in order, under one history and one epoch.
function runPrimary(sink: SinkLink): (data: Uint8Array, id: { seq: number }) => Promise<void> {
  const state = statistics.init()
  const signal = new AbortController().signal
  const history = historyId('0123456789abcdef'.repeat(2))
  let last = Promise.resolve()
  let number = 0
  return async (data, { seq }) => {
    if (seq !== state.records + 1) return
    const send = (bytes: Uint8Array) => {
      number++
      const origin = { pair: 'demo', history, epoch: 1, firstOfEpoch: 1, isRepeat: false }
      const identity = { channel: 'outlier', number, frameNo: seq, digest: checksum(bytes) }
      const output = { ...origin, ...identity, data: bytes }
      last = last.then(() => sink.deliver(output, signal))
    }
    const call = { frameNo: seq, now: 0 }
    const unused = {
      random: forbidden,
      uuid: forbidden,
      setTimer: forbidden,
      clearTimer: forbidden,
    }
    const frame = { ...call, source: 'test', seq, timer: undefined, data }
    statistics.process(state, frame, { ...call, ...unused, send })
    await last
  }
}

async function open({ member, intake, sink }: MemberSettings): Promise<void> {
  const isPrimary = member === 'a'
  const stuck = () => new Promise<void>(() => {})
  const receive = isPrimary ? runPrimary(new SinkLink(sink)) : stuck
  await openIntake(intake, receive, (error) => {
    throw error
  })
  const at = Date.now()
  const role = isPrimary ? 'primary' : 'standby'
  report({ type: 'role', at, role, epoch: isPrimary ? 1 : 0, cause: 'test', verdict: undefined })
  if (isPrimary) report({ type: 'mode', at, mode: 'paired', epoch: 1 })
}

process.on('message', (order: Command) => {
  if (order.type === 'open') void open(order.settings)
  else if (order.type === 'muster') report({ type: 'ready', call: order.call, isReady: true })
  else process.disconnect()
})
process.on('disconnect', () => process.exit())
report({ type: 'parked' })
