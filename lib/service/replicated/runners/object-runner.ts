/** Runs the handlers of a service with `init`, as every copy of its state does. */

import type { BrokerMessage } from '../../../api/service.js'
import { isThenable } from '../../../util/thenable.js'
import { runInLibrary } from '../atomic/library-transaction.js'
import { Transaction } from '../atomic/transaction.js'
import type { Origin } from '../effects/causes.js'
import { HandlerScope } from './handler-scope.js'
import type { Admitted, DueResult, HandlerRunner, Hook, QueryRun, ReplyingCall } from './runner.js'

export class ObjectRunner<State> extends HandlerScope<State> implements HandlerRunner<State> {
  admit(check: () => Admitted | string): Admitted | string {
    return check()
  }

  command(call: ReplyingCall<State>): string {
    return this.#run(call, 'command')
  }

  query({ run, isNeeded }: QueryRun): string {
    return run(isNeeded)
  }

  admitResult({ pending }: DueResult): boolean {
    return this.parts.service.effects.has(pending.name)
  }

  done(call: ReplyingCall<State>, { request, pending }: DueResult): string {
    return this.#run(call, { key: request.key, ticket: pending.ticket })
  }

  timer(_name: string, hook: Hook<State>): unknown {
    return this.#runHook(hook)
  }

  message(message: BrokerMessage, hookFor: (message: BrokerMessage) => Hook<State>): unknown {
    const copy = () =>
      this.isAtomic ? { ...message, data: new Uint8Array(message.data) } : message
    return this.#runHook((state, ctx) => hookFor(copy())(state, ctx))
  }

  override succeed(): void {
    // The handler may have caught the error.
    if (this.#needsRawBytes) return
    this.transaction?.commit()
    super.succeed()
  }

  #run(call: ReplyingCall<State>, origin: Origin): string {
    const { faults, codec } = this.parts
    const faultCount = faults.length
    const reply = this.reply(call, this.#open(origin))
    if (!this.#needsRawBytes) return reply
    faults.length = faultCount
    return this.reply(call, this.#restartWithRawBytes(), codec.decode(call.encodedArgs))
  }

  #runHook(hook: Hook<State>): unknown {
    const { library } = this
    const run = (state: State) => {
      const call = () => hook(state, this.commandContext(undefined))
      const returned = library ? runInLibrary(library, call, isThenable) : call()
      if (!isThenable(returned)) this.succeed()
      return returned
    }
    try {
      try {
        const returned = run(this.#open('hook'))
        if (!this.#needsRawBytes || isThenable(returned)) return returned
      } catch (error) {
        if (!this.#needsRawBytes) throw error
      }
      return run(this.#restartWithRawBytes())
    } finally {
      this.end()
    }
  }

  /** Begins a handler, and returns the state as that must get it. */
  #open(origin: Origin): State {
    const { service, root, monitor } = this.parts
    this.begin(origin)
    if (!service.isAtomic || this.library) return root.state
    this.transaction = new Transaction(service, monitor, this.rules === 1 ? 'version-1' : 'guarded')
    return this.transaction.read(root.state)
  }

  /** The handler has tried to copy large binary data through its view, and must run again without one. */
  get #needsRawBytes(): boolean {
    return this.transaction?.needsRawBytes === true && this.rules >= 3
  }

  /** Undoes the handler, and returns the state for its second run. */
  #restartWithRawBytes(): State {
    const { service, root, monitor } = this.parts
    this.transaction?.rollBack()
    this.restart()
    this.transaction = new Transaction(service, monitor, 'raw-bytes')
    return this.transaction.read(root.state)
  }
}
