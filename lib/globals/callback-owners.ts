/**
 * Tells some work whenever a callback or promise continuation that stems from it begins to run.
 *
 * The hook slows every promise, so it is on only while some work is followed.
 */

import { AsyncResource, createHook, executionAsyncResource } from 'node:async_hooks'
import type { CallbackOwner, FollowedTimer, Following, OnDue } from '../api/program.js'
import { outsideRequests } from '../runtime/async-context.js'
import { type Timeout, type TimerView, viewOf } from './followed-timer.js'

const tagKey: unique symbol = Symbol('hotpair.owner')
type Tagged = { [tagKey]?: Work }

const open = new Set<Work>()
/** The owner of the last callback. */
let last: CallbackOwner | undefined
/** The ID of its callback while that runs, or else 0. Any scope within it counts as the owner's too. */
let runningId = 0

/** How often the owner has changed. It returns to 0 only in a turn of the event loop. */
let changes = 0
/** Beyond this the last owner stays, because an endless chain of promises must not look like progress. */
const maxChanges = 10_000

/** Once some work catches its errors, the monitor stays: nothing tells when its last callback has run. */
let isAlwaysMonitoring = false

function onTurn(): void {
  changes = 0
}

function onUncaught(error: unknown): void {
  const isCaught = currentWork()?.takeError?.(error) ?? false
  const isHarmless = isCaught && process.listenerCount('uncaughtException') === 0
  // Node.js looks for listeners right after the monitors, so this one gets only that error.
  if (isCaught) process.once('uncaughtException', () => {})
  if (!isHarmless) for (const { owner } of open) owner?.onUncaught?.()
}

function updateListeners(): void {
  process.off('uncaughtExceptionMonitor', onUncaught)
  if (open.size > 0 || isAlwaysMonitoring) process.on('uncaughtExceptionMonitor', onUncaught)
  if (open.size > 0) return void hook.enable()
  hook.disable()
  last = undefined
  runningId = 0
}

function currentWork(): Work | undefined {
  const resource: Tagged = executionAsyncResource()
  return resource[tagKey]
}

const hook = createHook({
  init(_id, type, _trigger, resource: Tagged & Timeout) {
    const work = currentWork()
    if (!work?.owner) return
    resource[tagKey] = work
    if (type === 'Timeout') work.addTimer(viewOf(resource))
  },
  before(id) {
    if (runningId !== 0 || (last && changes >= maxChanges)) return
    const [former, owner] = [last, currentWork()?.owner]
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

class Work implements Following {
  /** Undefined while it is not followed. A resource may outlive the work, and must not keep this in memory. */
  owner: CallbackOwner | undefined
  takeError: ((error: unknown) => boolean) | undefined
  #timers: TimerView[] = []
  #intercept: ((timer: TimerView) => void) | undefined
  /** One until it is closed, and one for each intercepted timer that is still followed. */
  #holdCount = 0
  #isClosed = false

  constructor(owner: CallbackOwner) {
    this.#hold(owner)
  }

  run<Result>(work: () => Result): Result {
    return Object.assign(new AsyncResource('hotpair'), { [tagKey]: this }).runInAsyncScope(work)
  }

  get timers(): readonly FollowedTimer[] {
    this.#timers = this.#timers.filter(({ isDue }) => isDue)
    return this.#timers
  }

  addTimer(timer: TimerView): void {
    this.#intercept?.(timer)
    if (!this.#isClosed && this.#timers.push(timer) % 1_024 === 0) void this.timers
  }

  interceptTimers(onDue: OnDue): void {
    const { owner } = this
    if (owner === undefined || this.#intercept) return
    this.#intercept = (timer) =>
      timer.replaceCallback(() =>
        onDue(timer, (work) => {
          if (this.#intercept === undefined) timer.replaceCallback()
          // First, because another scope would end the mark of an exception that is on its way up.
          this.#holdFor(owner, 0)
          const followMs = this.run(work)
          if (followMs > 0) this.#holdFor(owner, followMs)
        }),
      )
    for (const timer of this.#timers) this.#intercept(timer)
  }

  stopIntercepting(): void {
    this.#intercept = undefined
  }

  catchErrors(take: (error: unknown) => boolean): void {
    this.takeError = take
    isAlwaysMonitoring = true
    updateListeners()
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#timers = []
    this.#release()
  }

  readonly #holdFor = outsideRequests((owner: CallbackOwner, ms: number): void => {
    if (ms > 0) setTimeout(() => this.#release(), ms).unref()
    else setImmediate(() => this.#release())
    this.#hold(owner)
  })

  #hold(owner: CallbackOwner): void {
    this.#holdCount += 1
    this.owner = owner
    if (open.add(this).size === 1) updateListeners()
  }

  #release(): void {
    if (--this.#holdCount > 0) return
    this.owner = undefined
    if (open.delete(this) && open.size === 0) updateListeners()
  }
}

export function followCallbacks(owner: CallbackOwner): Following {
  return new Work(owner)
}
