/** Weakened rules of `test/core/two-copies-model.ts`, which the seeds of `--copies` must find in the product. */

import type { Canary } from '../storage/canaries.js'
import { changing } from '../swarm/availability-canaries.js'

const nowhere = { epoch: 0, frames: 0 }

/** Changes each member's `TwoCopies`. */
function inMembers(change): Pick<Canary, 'mode' | 'wraps'> {
  const server = (own) => {
    if (own.storage.secondCopy) change(own.storage.secondCopy, own)
    return own
  }
  return { mode: 'copies', wraps: { server } }
}

/** Replaces a method of the witness's `TailKeeper`. `change` gets the original first. */
function inWitness(method: string, change): Pick<Canary, 'mode' | 'plant'> {
  const changeKeeper = (keeper) => {
    const own = keeper[method].bind(keeper)
    keeper[method] = (...values) => change(own, ...values)
  }
  return { mode: 'copies', plant: (world) => Object.assign(world.tail, { changeKeeper }) }
}

const grantsAnyLog = inWitness('allows', (own, current, next, log) =>
  log ? Promise.resolve(true) : own(current, next, log),
)

/** Only a member that is not the record's primary is told that a closed tail is open, once `isDue`. */
function opensClosedTail(isDue: (reply) => boolean): Pick<Canary, 'mode' | 'plant'> {
  const changeKeeper = (keeper) => {
    const [serve, allows] = [keeper.serve.bind(keeper), keeper.allows.bind(keeper)]
    let isOpened = false
    keeper.serve = async (...values) => {
      const reply = await serve(...values)
      isOpened = !reply.isOpen && (isOpened || isDue(reply))
      return isOpened && !reply.isWritable ? { ...reply, isOpen: true } : reply
    }
    keeper.allows = (current, next, log) => (log && isOpened) || allows(current, next, log)
  }
  return { mode: 'copies', plant: (world) => Object.assign(world.tail, { changeKeeper }) }
}

/** Changes the state that each step begins with. */
function inState(change): Pick<Canary, 'mode' | 'wraps'> {
  const step = (own) => (state, event, config) => own(change(state, event), event, config)
  return { mode: 'copies', wraps: { step } }
}

/** A restored backup decides as if neither member had two copies, if `isDue`. */
function startsBackup(isDue: (state, peers) => boolean): Pick<Canary, 'mode' | 'wraps'> {
  const hide = (view) =>
    view?.presence ? { ...view, presence: { ...view.presence, hasTwoCopies: undefined } } : view
  const step = (own) => (state, event, config) => {
    const { twoCopies, stored, peer, claim } = state
    const peers = (event.presence ?? peer?.presence)?.stored
    if (claim || !(event.stored ?? stored)?.isRestored || !peers || !isDue(state, peers))
      return own(state, event, config)
    const plain = { ...hide(event), voteFile: undefined }
    const next = own({ ...state, twoCopies: undefined, peer: hide(peer) }, plain, config)
    return { ...next, state: { ...next.state, twoCopies } }
  }
  return { mode: 'copies', wraps: { step } }
}

/** A starting member has earlier folder epochs than its disk. A member's 0 would make it cautious. */
function forgetsFolders(earlier): Pick<Canary, 'mode' | 'wraps'> {
  const forget = (event) =>
    event.type === 'opened' && event.folders
      ? { ...event, folders: { ...event.folders, ...earlier } }
      : event
  return { mode: 'copies', wraps: changing(forget) }
}

/** A starting member does not see which folders the record names. Its claims still match the record. */
function overlooksFolders(): Pick<Canary, 'mode' | 'wraps'> {
  const records = new WeakMap()
  const step = (own) => (state, event, config) => {
    const { kept } = event
    const blind = state.role === 'starting' && kept?.folders && { ...kept.folders, a: 0, b: 0 }
    const seen = blind ? { ...event, kept: { ...kept, folders: blind } } : event
    if (blind) records.set(seen.kept, kept)
    const next = own(state, seen, config)
    const restore = (effect) =>
      records.has(effect.expected) ? { ...effect, expected: records.get(effect.expected) } : effect
    return { ...next, effects: next.effects.map(restore) }
  }
  return { mode: 'copies', wraps: { step } }
}

export const copiesCanaries: Readonly<Record<string, Canary>> = {
  'commit-on-one-disk': {
    breaks: 'S13',
    ...inMembers((copies) =>
      Object.defineProperty(copies, 'frameNo', { value: Number.MAX_SAFE_INTEGER }),
    ),
  },
  'no-fetch': {
    breaks: 'S2',
    ...grantsAnyLog,
    wraps: changing((event) =>
      event.tail ? { ...event, tail: { ...event.tail, end: nowhere } } : event,
    ),
  },
  'no-seal': {
    breaks: 'S13',
    firstSeed: 4,
    ...inWitness('serve', (own, record, primary, request) =>
      own(
        request.epoch && record ? { ...record, primary, epoch: request.epoch } : record,
        primary,
        request,
      ),
    ),
  },
  'base-is-own-end': {
    breaks: 'S13',
    ...inMembers((copies, { storage }) => {
      const beginEpoch = copies.beginEpoch.bind(copies)
      copies.beginEpoch = (isPrimary) => {
        if (isPrimary) copies.secure(storage.log.frames)
        beginEpoch(isPrimary)
      }
    }),
  },
  'length-only': {
    breaks: 'S2',
    firstSeed: 6,
    mode: 'copies',
    wraps: {
      step: (own) => (state, event, config) => {
        const { tail } = event
        if (!tail || state.stored?.kind !== 'recovered') return own(state, event, config)
        const end = { ...tail.end, epoch: state.stored.epoch }
        return own(state, { ...event, tail: { ...tail, end } }, config)
      },
    },
    plant: grantsAnyLog.plant,
  },
  'commit-before-epoch-entry': {
    breaks: 'S13',
    // A write with only frames of earlier epochs ends in the epoch before, and counts all the same.
    mode: 'copies',
    plant: (world) =>
      inWitness('serve', async (serve, record, member, request) => {
        const { piece } = request
        const { epochs = [] } = world.pair.member(member)?.server.replica.epochHistory ?? {}
        const [before, own] = epochs.slice(-2)
        const isOld = own && piece?.end.epoch === own.epoch && piece.end.frames === own.at
        if (!isOld || piece.from.frames === own.at) return serve(record, member, request)
        const end = { ...piece.end, epoch: before.epoch }
        const reply = await serve(record, member, { ...request, piece: { ...piece, end } })
        return reply.isStored ? { ...reply, end: piece.end } : reply
      }).plant(world),
  },
  'vote-not-stored': {
    breaks: 'S2',
    firstSeed: 18,
    mode: 'copies',
    wraps: changing((event) => (event.type === 'opened' ? { ...event, vote: undefined } : event)),
  },
  'send-before-own-disk': {
    breaks: 'S13',
    ...inMembers((copies, { storage: { log } }) => {
      const flush = log.flush.bind(log)
      log.flush = () => {
        flush()
        const { durable } = log
        log.durable = { ...durable, frames: log.frames }
        copies.update()
        log.durable = durable
      }
    }),
  },
  'prune-before-commit': {
    breaks: 'S14',
    firstSeed: 6,
    ...inMembers((copies) => {
      copies.untilSecured = async () => {}
    }),
  },
  'unconfirmed-read': {
    breaks: 'S2',
    firstSeed: 19,
    ...inMembers((copies) => {
      const confirm = copies.confirm.bind(copies)
      copies.confirm = (onResult) => confirm(() => onResult(true))
    }),
  },
  'empty-member-votes': {
    breaks: 'S2',
    firstSeed: 28,
    ...inState((state) => {
      const { peer, stored, highest, twoCopies } = state
      const isEmpty = peer?.presence.stored?.kind === 'empty' || peer?.presence.stored?.epoch === 1
      if (stored?.kind !== 'recovered' || !isEmpty) return state
      const ballot = { highest, vote: twoCopies.vote, witnessEpoch: 0 }
      const presence = { ...peer.presence, ballot, stored: { ...stored, epoch: 1, frames: 0 } }
      return { ...state, peer: { ...peer, presence } }
    }),
  },
  'empty-member-follows-anyone': {
    breaks: 'S1',
    firstSeed: 162,
    ...inState((state) => {
      // The claim for a new folder would also stop a replaced primary.
      if (state.logEpoch === 0) return { ...state, logEpoch: state.epoch, isFirstJoin: undefined }
      return state.stored?.kind === 'empty' && state.peer?.presence.role === 'primary'
        ? { ...state, stored: { kind: 'recovered', epoch: 0, frames: 0 } }
        : state
    }),
  },
  'former-witness-elects': {
    breaks: 'S2',
    firstSeed: 24,
    ...inState((state) => {
      // The folder epochs would also hide the former witness's record.
      const { formerWitness, ...twoCopies } = state.twoCopies ?? {}
      return formerWitness === undefined
        ? state
        : { ...state, twoCopies, folders: { a: 1, b: 1, witness: 0 } }
    }),
  },
  'backup-overrules-tail': {
    breaks: 'S2',
    firstSeed: 28,
    ...startsBackup(({ kept }) => kept === 'nothing'),
  },
  'backup-overrules-empty-peer': {
    breaks: 'S2',
    firstSeed: 36,
    ...startsBackup((_, { kind }) => kind === 'empty'),
  },
  'new-disk-trusts-empty-witness': {
    breaks: 'S1',
    firstSeed: 68,
    ...inState((state) => {
      const { role, stored, kept, peer } = state
      // Its folder epoch would also keep it from confirming the primary.
      if (state.logEpoch === 0) return { ...state, logEpoch: state.epoch, isFirstJoin: undefined }
      const isNew = role === 'starting' && (stored?.kind === 'empty' || stored?.isRestored)
      if (!isNew || typeof kept !== 'string' || peer?.presence.role !== 'primary') return state
      return { ...state, stored: { kind: 'recovered', epoch: 0, frames: 0 } }
    }),
  },
  'lost-tail-grants': { breaks: 'S2', firstSeed: 36, ...opensClosedTail(() => true) },
  'partial-tail-grants': {
    breaks: 'S2',
    firstSeed: 85,
    ...opensClosedTail(({ isWritable }) => isWritable),
  },
  'solo-restores-record': {
    breaks: 'S13',
    firstSeed: 36,
    ...inState((state) => {
      const { mode, repair, peer } = state
      if (mode !== 'solo' || !repair || !peer) return state
      const echo = { role: 'loading', repairNonce: repair.nonce, folders: state.folders }
      const presence = { ...peer.presence, ...echo }
      return { ...state, peer: { ...peer, presence } }
    }),
  },
  'copied-log-counts': {
    breaks: 'S2',
    firstSeed: 13,
    mode: 'copies',
    plant: ({ disks }) => {
      for (const disk of [disks.a, disks.b]) disk.hidesIdentity = true
    },
  },
  'copied-tail-counts': { breaks: 'S2', firstSeed: 5, ...inWitness('onLoaded', async () => {}) },
  'salvaged-log-counts': {
    breaks: 'S2',
    firstSeed: 30,
    ...inState((state) => {
      const { salvaged, ...twoCopies } = state.twoCopies ?? {}
      return salvaged ? { ...state, twoCopies } : state
    }),
  },
  'former-log-votes': { breaks: 'S2', firstSeed: 4, ...forgetsFolders({ a: 1, b: 1 }) },
  'former-log-claims': { breaks: 'S2', ...overlooksFolders() },
  'former-record-counts': { breaks: 'S2', firstSeed: 20, ...forgetsFolders({ witness: 0 }) },
  'lost-vote-file-trusts-peer': {
    breaks: 'S2',
    firstSeed: 12,
    ...inState((state) => {
      const { role, twoCopies, folders } = state
      if (role !== 'starting' || !twoCopies?.formerWitness || folders?.a) return state
      return { ...state, folders: { a: 1, b: 1, witness: 1 } }
    }),
  },
  'lost-vote-file-trusts-witness': {
    breaks: 'S2',
    firstSeed: 8,
    mode: 'copies',
    wraps: {
      step: (own) => (state, event, config) => {
        const next = own(state, event, config)
        const { twoCopies, role } = next.state
        if (state.role !== 'starting' || role !== 'primary' || !twoCopies.formerWitness) return next
        if (state.folders?.witness > 1) return next
        return { ...next, state: { ...next.state, folders: { ...next.state.folders, witness: 0 } } }
      },
    },
  },
  'empty-joiner-confirms': {
    breaks: 'S2',
    firstSeed: 59,
    mode: 'copies',
    wraps: changing((event) =>
      event.presence?.logEpoch === 0 && !event.presence.hasTwoCopies
        ? {
            ...event,
            presence: { ...event.presence, logEpoch: event.presence.epoch, isFirstJoin: undefined },
          }
        : event,
    ),
  },
  'epochs-order-histories': {
    breaks: 'S2',
    firstSeed: 6,
    ...inState((state) => {
      const sharedHistory = state.role === 'starting' && state.peer?.presence.history
      if (!sharedHistory || !state.twoCopies) return state
      return { ...state, twoCopies: { ...state.twoCopies, sharedHistory } }
    }),
  },
  'older-code-stays-primary': {
    breaks: 'S14',
    firstSeed: 7,
    ...inMembers((_, server) => Object.defineProperty(server, 'needsSwitchover', { value: false })),
  },
  'no-end-note': {
    breaks: 'S2',
    firstSeed: 5,
    mode: 'copies',
    plant: ({ tail, disks }) => {
      for (const disk of [tail.disk, disks.a, disks.b]) disk.skipsOverwrites = true
    },
  },
}
