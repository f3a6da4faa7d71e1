/**
 * Tells some work whenever a callback or promise continuation that stems from it begins to run.
 *
 * The hook slows every promise, so it is on only while some work is followed.
 */

import { AsyncResource, createHook, executionAsyncResource } from 'node:async_hooks'
import type { CallbackOwner, Following } from '../api/program.js'

/** A resource may outlive the work, and must then not keep its owner in memory. */
interface Tag {
  owner: CallbackOwner | undefined
  timers: Timeout[]
}

/** Node.js has no public way to ask whether a timer is still due. */
type Timeout = Partial<NodeJS.Timeout> & {
  readonly _destroyed?: boolean
  readonly _repeat?: unknown
  readonly _idleTimeout?: number
}

const isDue = (timer: Timeout) => !timer._destroyed && !timer._repeat

const tagKey: unique symbol = Symbol('hotpair.owner')
type Tagged = { [tagKey]?: Tag }

const open = new Set<Tag>()
/** The owner of the last callback. */
let last: CallbackOwner | undefined
/** The ID of its callback while that runs, or else 0. Any scope within it counts as the owner's too. */
let runningId = 0

/** How often the owner has changed. It returns to 0 only in a turn of the event loop. */
let changes = 0
/** Beyond this the last owner stays, because an endless chain of promises must not look like progress. */
const maxChanges = 10_000

function onTurn(): void {
  changes = 0
}

function onUncaught(): void {
  for (const { owner } of open) owner?.onUncaught?.()
}

function currentTag(): Tag | undefined {
  const resource: Tagged = executionAsyncResource()
  return resource[tagKey]
}

const hook = createHook({
  init(_id, type, _trigger, resource: Tagged & Timeout) {
    const tag = currentTag()
    if (!tag?.owner) return
    resource[tagKey] = tag
    if (type === 'Timeout' && tag.timers.push(resource) % 1_024 === 0)
      tag.timers = tag.timers.filter(isDue)
  },
  before(id) {
    if (runningId !== 0 || (last && changes >= maxChanges)) return
    const [former, owner] = [last, currentTag()?.owner]
    last = owner
    if (owner) runningId = id
    if (former !== owner && ++changes === 100) setImmediate(onTurn).unref()
    if (former !== owner) former?.leave()
    owner?.enter()
  },
  after(id) {
    if (id === runningId) runningId = 0
  },
})

export function followCallbacks(owner: CallbackOwner): Following {
  const tag: Tag = { owner, timers: [] }
  if (open.size === 0) {
    hook.enable()
    process.on('uncaughtExceptionMonitor', onUncaught)
  }
  open.add(tag)
  return {
    run: (work) =>
      Object.assign(new AsyncResource('hotpair'), { [tagKey]: tag }).runInAsyncScope(work),
    hasTimers: (maxMs) =>
      tag.timers.some(
        (timer) => isDue(timer) && timer.hasRef?.() && Number(timer._idleTimeout) <= maxMs,
      ),
    close() {
      tag.owner = undefined
      tag.timers = []
      if (!open.delete(tag) || open.size > 0) return
      hook.disable()
      process.off('uncaughtExceptionMonitor', onUncaught)
      last = undefined
      runningId = 0
    },
  }
}
