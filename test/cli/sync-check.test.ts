/** When `hotpair backup` warns that a member's files may not be current. */

import t from 'tap'
import { type Evidence, judge } from '#lib/cli/backup/sync-check.js'
import type { MemberStatus } from '#lib/operator/status.js'
import { epochOf, historyId, incarnationOf, type MemberId } from '#lib/util/branded.js'
import { primary as healthy } from './statuses.js'

const folder = '/data'
const storage = {
  folder,
  sync: 'interval',
  state: 'ok',
  durableFrameNo: 1,
  unwrittenFrames: 0,
  unwrittenBytes: 0,
  diskBytes: 1,
  compactions: 0,
  tornBytes: 0,
  recovery: undefined,
  loss: undefined,
} as const
const primary: MemberStatus = { ...healthy, epoch: 5, mode: 'paired', storage }
const standby: MemberStatus = { ...primary, role: 'standby', mode: undefined }
const solo: MemberStatus = { ...primary, mode: 'solo' }
const holder = { pid: 7, isSuspended: false, isWriting: true }
const refused = 'connection refused'

function recordOf(epoch: number, first: MemberId, ...others: MemberId[]) {
  const inSync = [first, ...others].map((member) => ({ member, incarnation: incarnationOf(1n) }))
  return {
    history: historyId('1'.repeat(32)),
    epoch: epochOf(epoch),
    primary: first,
    inSync,
    claim: 0n,
  }
}

const cases: readonly [string, Partial<Evidence>, string | undefined][] = [
  ['a paired primary', { own: primary, peer: standby, record: recordOf(5, 'a', 'b') }, undefined],
  ['a standby', { own: standby, peer: primary, record: recordOf(5, 'b', 'a') }, undefined],
  ['a standby whose arbiter is down', { own: standby, peer: refused, record: refused }, undefined],
  [
    'a standby not yet in the record',
    { own: standby, peer: primary, record: recordOf(5, 'b') },
    undefined,
  ],
  ['a solo primary', { own: solo, peer: refused }, undefined],
  ['a primary that has just taken over', { own: solo, record: recordOf(4, 'b') }, undefined],
  ['a primary in another container', { own: primary, holder: undefined }, undefined],
  ['a writing member without an operator', {}, undefined],
  ['the same, named by the arbiter', { record: recordOf(5, 'b', 'a') }, undefined],
  ['a dead member', { holder: undefined, own: refused, peer: solo }, 'not-running'],
  ['a dead member without an operator', { holder: undefined }, 'not-running'],
  [
    'a member that runs without storage',
    { own: { ...primary, storage: undefined } },
    'not-running',
  ],
  ['a suspended member', { holder: { ...holder, isSuspended: true } }, 'suspended'],
  ['a starting member', { own: { ...standby, role: 'starting' } }, 'not-in-sync'],
  ['a loading member', { own: { ...standby, role: 'loading' } }, 'not-in-sync'],
  ['a fenced member', { own: { ...standby, role: 'fenced' } }, 'not-in-sync'],
  ['a standby beside a solo primary', { own: standby, peer: solo }, 'not-in-sync'],
  ['a primary of an earlier epoch', { own: solo, peer: { ...solo, epoch: 6 } }, 'not-in-sync'],
  [
    'a primary that the arbiter has replaced',
    { own: solo, record: recordOf(6, 'b') },
    'not-in-sync',
  ],
  ['a member that the arbiter leaves out', { record: recordOf(5, 'b') }, 'not-in-sync'],
  ['a member that writes no log', { holder: { ...holder, isWriting: false } }, 'not-in-sync'],
  [
    'a failing disk',
    { own: { ...solo, storage: { ...storage, state: 'failing' } } },
    'disk-behind',
  ],
  ['a member that does not answer', { own: 'timeout', peer: primary }, 'unknown'],
  ['no operator, and no reply from the arbiter', { record: refused }, 'unknown'],
  ['a primary that is cut off', { own: { ...primary, mode: 'waiting' }, peer: refused }, 'unknown'],
  ['a copy of the folder', { own: primary, holder: undefined, folder: '/copy' }, 'unknown'],
]

for (const [name, changes, kind] of cases) {
  t.test(name, async (t) => {
    const nothing = { own: undefined, peer: undefined, record: undefined }
    t.equal(judge({ member: 'a', folder, holder, ...nothing, ...changes })?.kind, kind)
  })
}
