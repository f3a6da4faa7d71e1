/**
 * Canaries: deliberate bugs, injected one at a time. The checkers must find each within 1,000
 * seeds, or the simulator is blind to that kind of bug.
 *
 * A canary wraps a port, the core or the application, so none of it is in production code.
 */

import { createHash } from 'node:crypto'
import { serialize } from 'node:v8'
import type { step } from '#lib/core/step.js'
import type { ServerPort } from '#lib/ports/server.js'
import { forwardRefusedError } from '#lib/server/input/standby-buffer.js'
import type { Server } from '#lib/server/server.js'
import type { SimPacket } from '#lib/sim/detector.js'
import { nextEpoch, peerOf } from '#lib/util/branded.js'
import type { Wraps } from '../world.js'
import type { State } from './app.js'
import { arbiterCanaries } from './arbiter-canaries.js'
import { availabilityCanaries } from './availability-canaries.js'
import { early } from './early-notices.js'
import { over } from './over.js'
import { sharedCanaries } from './shared-canaries.js'
import { threadCanaries } from './thread-canaries.js'
import { unitCanaries } from './unit-canaries.js'

type StepFunction = typeof step
type Found = ReturnType<StepFunction>

/** Overrides the core's transition for some events; undefined keeps the original. */
function overrideCore(
  change: (own: StepFunction, ...asked: Parameters<StepFunction>) => Found | undefined,
): Wraps {
  return {
    step:
      (own) =>
      (...asked) =>
        change(own, ...asked) ?? own(...asked),
  }
}

function server(change: (server: Server<State>) => Partial<ServerPort>): Wraps {
  return { server: (port) => over(port, change(port)) }
}

function both(first: Found, second: Found): Found {
  return { state: second.state, effects: [...first.effects, ...second.effects] }
}

/** A new one for each trial: some remember. */
export const canaries: Readonly<Record<string, () => Wraps>> = {
  ...sharedCanaries,

  ...unitCanaries,

  ...arbiterCanaries,
  ...availabilityCanaries,
  ...threadCanaries,

  /** A member whose gate has shut goes on sending. */
  'gate-not-checked': () => ({
    isGateOpen: () => () => true,
    ...server(() => ({ closeGate: () => {} })),
  }),

  /** A member considers itself in sync as soon as it has installed a snapshot. */
  'transfer-without-pairing': () =>
    overrideCore((own, state, event, config) => {
      if (event.type !== 'load-installed') return undefined
      const first = own(state, event, config)
      if (first.state.role !== 'loading') return first
      const { primary: incarnation, epoch } = first.state
      const { now, wall, entropy } = event
      const told = { type: 'told-in-sync', incarnation, epoch, now, wall, entropy } as const
      return both(first, own(first.state, told, config))
    }),

  /** A standby that acknowledges too late, or hangs, is let go without having been asked. */
  'dropped-without-step-down': () =>
    overrideCore((own, state, event, config) => {
      const isLate = event.type === 'ack-timeout' || event.type === 'hung'
      if (
        !isLate ||
        state.role !== 'primary' ||
        state.mode !== 'paired' ||
        state.mirror === undefined
      )
        return undefined
      const { now, wall, entropy } = event
      const { mirror: incarnation } = state
      const found = { type: 'found', incarnation, verdict: 'unreachable' } as const
      return own(state, { ...found, now, wall, entropy }, config)
    }),

  /** A member that stood still believes what it knew before. */
  'in-sync-after-a-pause': () =>
    overrideCore((_, state, event) =>
      event.type === 'stalled' ? { state, effects: [] } : undefined,
    ),

  /** A primary continues an epoch from which its heartbeat thread has stepped down. */
  'deaf-to-its-fence': () =>
    overrideCore((_, state, event) =>
      event.type === 'fenced' ? { state, effects: [] } : undefined,
    ),

  /** An output counts as sent when a socket took it. */
  'notice-when-the-socket-took-it': () => ({
    app: (app) => ({
      ...app,
      deliver: (output, context) => {
        Promise.resolve(app.deliver(output, context)).catch(() => {})
      },
    }),
  }),

  /** What has been delivered is now and then delivered once more, marked, by the same member. */
  'repeat-of-what-has-arrived': () => ({
    app: (app) => ({
      ...app,
      deliver: async (output, context) => {
        await app.deliver(output, context)
        if (output.number % 16 === 0) await app.deliver({ ...output, isRepeat: true }, context)
      },
    }),
  }),

  /** A standby takes news of its primary for its end. */
  'alarm-for-nothing': () =>
    overrideCore((own, state, event, config) => {
      if (event.type !== 'heard' || state.role !== 'standby') return undefined
      if (event.now < 20_000) return undefined
      const { now, wall, entropy } = event
      const found = { type: 'found', incarnation: state.primary, verdict: 'unreachable' } as const
      return own(state, { ...found, now, wall, entropy }, config)
    }),

  /** The standby is told that an output was sent when it has been begun. */
  'notice-before-deliver-resolved': early,

  /** A blank member that hears one with a state begins a history. */
  'blank-over-state': () =>
    overrideCore((own, state, event, config) => {
      if (event.type !== 'heard' || state.role !== 'starting') return undefined
      const { isBlank, role } = event.presence
      if (isBlank || role === 'primary') return undefined
      const { now, wall, entropy } = event
      const timer = { type: 'timer', name: 'start', now, wall, entropy } as const
      return own({ ...state, peer: undefined, record: undefined }, timer, config)
    }),

  /** A paired primary releases what nobody else holds. */
  'output-before-acknowledgement': () =>
    server(({ replicator: feeding }) => ({
      replicator: over(feeding, {
        beginPairing: () => {
          feeding.beginPairing()
          feeding.cancelPairing()
        },
      }),
    })),

  /** A takeover forgets what was held and not yet processed. */
  'takeover-without-drain': () =>
    server((port) => ({
      takeOver: (...asked) => {
        port.standby.abandonTransfer()
        port.takeOver(...asked)
      },
    })),

  /** Every epoch reports the first output number of the first epoch. */
  'numbers-not-reset': () => ({
    app: (app) => ({
      ...app,
      deliver: (output, context) => app.deliver({ ...output, firstOfEpoch: 1 }, context),
    }),
  }),

  /** States are compared by the bytes that V8 writes for them, which differ for equal values. */
  'digest-over-serialized-bytes': () => ({
    digestOf: (value) => {
      try {
        return createHash('sha256').update(serialize(value)).digest().readBigUInt64LE(0)
      } catch {
        // A function in the state, put there on purpose: the canonical walk passes over it.
        return 0n
      }
    },
  }),

  /** A primary that has handed over resumes after a window of silence. */
  'rollback-on-silence': () =>
    overrideCore((own, state, event, config) => {
      const isDue = event.type === 'timer' && event.name === 'handover'
      if (!isDue || state.role !== 'standby' || state.handover === undefined) return undefined
      const { now, wall, entropy } = event
      const found = { type: 'found', incarnation: state.primary, verdict: 'unreachable' } as const
      return own(state, { ...found, now, wall, entropy }, config)
    }),

  /** The new primary of a switchover sends outputs whose frames its peer lacks. */
  'hand-over-into-solo': () =>
    server(({ replicator: feeding, switchover: handing }) => ({
      switchover: over(handing, {
        acceptHandOver: (...asked) => {
          handing.acceptHandOver(...asked)
          feeding.cancelPairing()
        },
      }),
    })),

  /** Who follows takes for a gap what it has not been given: the primary may have accepted it. */
  'gap-found-by-who-follows': () =>
    server(({ standby }) => {
      const take = standby.receive.bind(standby)
      const last = new Map<string, number>()
      standby.receive = (input, source) => {
        const expected = (last.get(source) ?? input.seq) + 1
        if (input.seq > expected)
          return input.answer.reject(forwardRefusedError('ERR_HOTPAIR_INPUT_GAP', expected))
        last.set(source, input.seq)
        take(input, source)
      }
      return {}
    }),

  /** Every heartbeat is accepted as the newest, whatever its sequence number. */
  'old-heartbeats-believed': () => {
    let newest = 0
    const packet = (own: SimPacket): SimPacket => ({
      ...own,
      get seq() {
        newest += 1
        return newest
      },
    })
    return { packet: packet }
  },

  /** The primary of a lower epoch is taken for that of the highest. */
  'lower-epoch-believed': () =>
    overrideCore((own, state, event, config) => {
      if (event.type !== 'heard' || !('epoch' in state)) return undefined
      const { presence } = event
      if (presence.role !== 'primary' || presence.epoch >= state.epoch) return undefined
      const epoch = nextEpoch(state.highest, peerOf(config.self))
      return own(state, { ...event, presence: { ...presence, epoch } }, config)
    }),

  /** Inputs that a standby held back are forgotten when it takes over. */
  'hold-back-forgotten': () =>
    server((port) => ({
      takeOver: (...asked) => {
        port.standby.takeBufferedInputs()
        port.takeOver(...asked)
      },
    })),
}
