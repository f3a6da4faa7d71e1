import t from 'tap'
import { StateLoss } from '#lib/member/state-loss.js'
import { empty, otherHistory, recovered, reporting } from '../core/disks.js'
import { history, peer, starting } from '../core/states.js'

t.test("the history of a peer's backup is lost only if this member has no state", async (t) => {
  const faultBeside = (isRestored, stored = recovered()) => {
    const loss = new StateLoss()
    const presence = reporting(recovered({ history: otherHistory, isRestored }))
    loss.onTransition(starting({ stored, peer: peer({ ...presence, history: otherHistory }) }), 'a')
    return loss.onJoined(history, { whole: 0, frameNo: 0, lag: 0 }, 0)?.code
  }
  t.equal(faultBeside(true), undefined)
  t.equal(faultBeside(true, empty), 'ERR_HOTPAIR_STATE_LOST')
  t.equal(faultBeside(undefined), 'ERR_HOTPAIR_STATE_LOST')
})
