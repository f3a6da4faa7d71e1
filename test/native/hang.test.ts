// suite: integration, timed
/**
 * A primary in a child process blocks its event loop. Its heartbeat thread must report the stall,
 * and step down on request only if the loop really hangs.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import t, { type Test } from 'tap'
import { type Heartbeat, openHeartbeat } from '#lib/native/heartbeat.js'
import { loadBinding } from '#lib/native/load.js'
import { decodePresence } from '#lib/wire/presence.js'
import { freePort } from '../free-port.js'
import type { Command, Done, Phase } from './hang-child.js'
import { eventually, hangAfterMs, heartbeatOptions, presenceOf } from './heartbeat-options.js'

const program = fileURLToPath(new URL('./hang-child.js', import.meta.url))
const epoch = 1_001

interface Pair {
  readonly standby: Heartbeat
  /** Every verdict since the beginning, in command, without repeats. */
  readonly verdicts: readonly string[]
  command(command: Command): Promise<Done>
  /** Ends a block. */
  release(): void
}

/** A standby in this process that asks its primary, a child process, to step down when it hangs. */
async function openPair(t: Test): Promise<Pair> {
  const [portA, portB] = [await freePort(), await freePort()]
  const child = fork(program, [`${portA}`, `${portB}`, `${epoch}`], {
    stdio: ['pipe', 'inherit', 'inherit', 'ipc'],
  })
  const gone = once(child, 'exit')
  t.teardown(() => {
    child.kill('SIGKILL')
    return gone
  })
  await once(child, 'message')
  const verdicts = ['none']
  const standby = openHeartbeat(heartbeatOptions('b', portB, portA), () => {
    const { verdict } = standby.view()
    if (verdicts.at(-1) === verdict) return
    verdicts.push(verdict)
    standby.announce(presenceOf(epoch, 'standby', verdict === 'hung'))
  })
  t.teardown(() => standby.close())
  standby.announce(presenceOf(epoch, 'standby'))
  const isHealthy = () => standby.view().linksUp === 1 && standby.view().verdict === 'none'
  await eventually('the primary is heard and runs', isHealthy)
  return {
    standby,
    verdicts,
    release: () => void child.stdin?.write('.'),
    async command(command) {
      const done = once(child, 'message')
      child.send(command)
      const [reply] = (await done) as [Done]
      return reply
    },
  }
}

// The turn in which the command arrives may have begun a little earlier.
const shortest = 0.9 * hangAfterMs

const nowMs = () => Number(loadBinding().monotonicNanos()) / 1e6
const steppedDownFrom = (heartbeat: Heartbeat) =>
  Number(decodePresence(heartbeat.view().presence)?.renounced)

t.test('a hung primary steps down on request while it is still blocked', async (t) => {
  const { standby, command, release } = await openPair(t)
  let isDone = false
  const begun = nowMs()
  const done = command({ type: 'block', frameNo: 2 ** 32 + 7 }).then((reply) => {
    isDone = true
    return reply
  })
  await eventually('it is found hung', () => standby.view().verdict === 'hung')
  const view = standby.view()
  await eventually('it has stepped down', () => steppedDownFrom(standby) === epoch)
  const took = nowMs() - begun
  t.notOk(isDone, 'its event loop had no part in it')
  t.ok(view.peerLoopStallMs >= hangAfterMs, `it has stalled for ${view.peerLoopStallMs} ms`)
  t.equal(view.peerInFrame, 2 ** 32 + 7, 'the blocked frame is known')
  t.equal(decodePresence(standby.view().presence)?.role, 'primary', 'it has not changed its role')
  t.ok(took > shortest, `it took ${took.toFixed(1)} ms`)
  t.comment(
    `stepped down ${took.toFixed(1)} ms after the block began; hangAfterMs is ${hangAfterMs}`,
  )
  release()
  const { wasOpen, opensAgain, renounced } = await done
  t.notOk(wasOpen, 'its gate was closed when its loop resumed')
  t.notOk(opensAgain, 'and could not be opened before the loop had taken note')
  t.equal(renounced, `${epoch}`, 'the loop takes note by disarming')
  await eventually('it is alive again', () => standby.view().verdict === 'none')
})

for (const phase of ['timer', 'poll', 'immediate', 'microtask'] satisfies Phase[]) {
  t.test(`a block in a callback of kind ${phase} is detected as a hang`, async (t) => {
    const { standby, command, release } = await openPair(t)
    const begun = nowMs()
    const done = command({ type: 'block-in', phase })
    await eventually('it is found hung', () => standby.view().verdict === 'hung')
    const took = nowMs() - begun
    t.ok(took > shortest, `it took ${took.toFixed(1)} ms`)
    t.comment(`found ${took.toFixed(1)} ms after the command; hangAfterMs is ${hangAfterMs}`)
    await eventually('it has stepped down', () => steppedDownFrom(standby) === epoch)
    release()
    t.equal((await done).renounced, `${epoch}`)
  })
}

t.test('blocks of 200 ms under GC pressure are not a hang', async (t) => {
  const { command, verdicts } = await openPair(t)
  const { renounced, longestMs } = await command({ type: 'storm', ms: 2_500, blockMs: 200 })
  t.ok(longestMs >= 200, `the longest turn took ${longestMs.toFixed(1)} ms`)
  // A busy machine may stretch a turn into a real hang. The margin allows for turns starting one
  // libuv phase before they are measured.
  if (longestMs >= 0.8 * hangAfterMs) return t.comment('the machine has made a turn too long')
  t.strictSame(verdicts, ['none'])
  t.equal(renounced, '0')
})

t.test('an announced block is reported as busy, not as a hang', async (t) => {
  const { standby, command, verdicts } = await openPair(t)
  let wasBusy = false
  const watch = setInterval(() => {
    wasBusy ||= standby.view().isPeerBusy
  }, 5)
  const { renounced } = await command({ type: 'announced', ms: 1_500, atMost: 30_000 })
  await eventually('it is busy no more', () => !standby.view().isPeerBusy)
  clearInterval(watch)
  t.ok(wasBusy, 'its heartbeats reported it')
  t.strictSame(verdicts, ['none'])
  t.equal(renounced, '0')
})

t.test('a block that lasts longer than was announced is a hang', async (t) => {
  const { standby, command, release } = await openPair(t)
  const done = command({ type: 'announced', atMost: 2_000 })
  await eventually('it is busy', () => standby.view().isPeerBusy)
  await eventually('it is found hung', () => standby.view().verdict === 'hung')
  t.notOk(standby.view().isPeerBusy)
  await eventually('it has stepped down', () => steppedDownFrom(standby) === epoch)
  release()
  const { renounced } = await done
  t.equal(renounced, `${epoch}`)
})
