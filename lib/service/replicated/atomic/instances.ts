/** The instances of a service's `classes` in a transaction. */

import { reasonOf } from '../../../api/errors.js'
import { attempt } from '../../../util/attempt.js'
import type { ClassRegistry } from '../classes/registry.js'
import {
  checkRestorable,
  InstanceWriter,
  isSameStored,
  readInstance,
  writeInstance,
} from '../classes/stored-form.js'
import { type AccessMonitor, draftKey, draftOf, type Properties } from './draft.js'
import { kindOf } from './kinds.js'
import { ObjectDraft } from './object-draft.js'

/** Runs the getters and setters of a class on the view, so that what they do is tracked. */
export class InstanceDraft extends ObjectDraft {
  override get(shadow: object, key: string | symbol): unknown {
    if (key === draftKey || this.#isOwn(shadow, key)) return super.get(shadow, key)
    this.tracker.monitor?.onRead?.(this.raw, key)
    return Reflect.get(this.getPrototypeOf() ?? {}, key, this.view)
  }

  override set(shadow: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    if (this.#isOwn(shadow, key)) return super.set(shadow, key, value, receiver)
    return Reflect.set(this.getPrototypeOf() ?? {}, key, value, receiver)
  }

  #isOwn(shadow: object, key: string | symbol): boolean {
    return this.isDetached ? Object.hasOwn(shadow, key) : this.hasOwn(key)
  }
}

/**
 * No proxy can reach private fields, so a handler gets an encoded instance itself. Its stored form is
 * saved first, from which a rollback decodes a substitute if the instance has changed.
 */
export class EncodedInstances {
  readonly #classes: ClassRegistry
  readonly #saved = new Map<object, Properties>()

  constructor(classes: ClassRegistry) {
    this.#classes = classes
  }

  save(instance: object): void {
    this.#saved.set(instance, writeInstance(this.#classes, instance))
  }

  /** Forgets the instances that are as they were saved, and returns the others. */
  changed(): readonly object[] {
    for (const [instance, saved] of this.#saved) {
      const isSame = attempt(() => isSameStored(saved, writeInstance(this.#classes, instance)))
      if (isSame) this.#saved.delete(instance)
    }
    return [...this.#saved.keys()]
  }

  *substitutes(): Generator<readonly [changed: object, substitute: object]> {
    this.changed()
    for (const [instance, saved] of this.#saved) {
      // It was decoded once before it entered the state. The rest of the rollback must not fail.
      const substitute = attempt(() => readInstance(this.#classes, saved))
      if (substitute) yield [instance, substitute]
    }
  }

  /** Says why the state must not keep `instance`. `added` are the state's other new objects. */
  problemOf(
    instance: object,
    added: ReadonlySet<object> | undefined,
    tracker: { monitor: AccessMonitor | undefined },
  ): string | undefined {
    let isShared = false
    const onUse = () => {
      isShared = true
    }
    const writer = new InstanceWriter(this.#classes, (object) => {
      const isAdded = added?.has(object) && kindOf(object) !== 'leaf' && !Object.isFrozen(object)
      if (isAdded || draftOf(object)) onUse()
    })
    const { monitor } = tracker
    // A view in a private field shows only when `encode` reads it.
    tracker.monitor = { onRead: onUse, onWrite: onUse, onLeaf: onUse }
    try {
      const stored = writer.replace(instance) ?? {}
      if (isShared)
        return 'it shares an object with the rest of the state; copy that with ctx.clone()'
      const saved = this.#saved.get(instance)
      if (!saved || !isSameStored(saved, stored)) checkRestorable(this.#classes, instance, stored)
      return undefined
    } catch (error) {
      return reasonOf(error)
    } finally {
      tracker.monitor = monitor
    }
  }
}
