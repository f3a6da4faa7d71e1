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
}

const tagKey: unique symbol = Symbol('hotpair.owner')
type Tagged = { [tagKey]?: Tag }

const open = new Set<Tag>()
/** The owner of the last callback. */
let last: CallbackOwner | undefined
/** The ID of its callback while that runs, or else 0. Any scope within it counts as the owner's too. */
let runningId = 0

function currentTag(): Tag | undefined {
  const resource: Tagged = executionAsyncResource()
  return resource[tagKey]
}

const hook = createHook({
  init(_id, _type, _trigger, resource: Tagged) {
    const tag = currentTag()
    if (tag?.owner) resource[tagKey] = tag
  },
  before(id) {
    if (runningId !== 0) return
    const [former, owner] = [last, currentTag()?.owner]
    last = owner
    if (owner) runningId = id
    if (former !== owner) former?.leave()
    owner?.enter()
  },
  after(id) {
    if (id === runningId) runningId = 0
  },
})

export function followCallbacks(owner: CallbackOwner): Following {
  const tag: Tag = { owner }
  if (open.size === 0) hook.enable()
  open.add(tag)
  return {
    run: (work) =>
      Object.assign(new AsyncResource('hotpair'), { [tagKey]: tag }).runInAsyncScope(work),
    close() {
      tag.owner = undefined
      if (!open.delete(tag) || open.size > 0) return
      hook.disable()
      last = undefined
      runningId = 0
    },
  }
}
