/** The formats that hold a call's index in its frame are fixed, and have room for the last call. */

import t from 'tap'
import { maxCallsPerMessage } from '#lib/calls/messages.js'
import { callsPerFrame } from '#lib/storage/replay-note.js'
import { markOfCall, partsOf } from '#lib/wire/call-mark.js'

const lastIndex = maxCallsPerMessage - 1

t.test('the replay note', async (t) => {
  t.equal(callsPerFrame, 64, 'as released versions have stored it')
  t.ok(lastIndex < callsPerFrame)
})

t.test('the mark of a running call', async (t) => {
  const mark = markOfCall({ kind: 'command', name: 'add', args: '' }, lastIndex, 1)
  t.equal(partsOf(mark).index, lastIndex)
})
