/**
 * A switchover by hand: first what would happen, then a reason and the word to begin, then what
 * came of it. The member decides; the page only asks and tells.
 */

import type { SwitchoverAnswer } from '#lib/operator/client.js'
import { duration, sentence } from '../text/format.js'
import { every, steady } from './clock.js'
import type { Contact } from './contact.js'
import { part, say } from './dom.js'

/** The members give up by themselves before that. */
const longestMs = 30_000

export class SwitchoverDialog {
  readonly #contact: Contact
  readonly #dialog: HTMLDialogElement
  readonly #begin: HTMLButtonElement
  readonly #leave: HTMLButtonElement
  readonly #reason: HTMLInputElement
  #isRunning = false
  /** As it was shown: if somebody else has done it meanwhile, it is not undone. */
  #to: SwitchoverAnswer['to'] | undefined

  constructor(contact: Contact) {
    this.#contact = contact
    this.#dialog = part(document, '#switchover', HTMLDialogElement)
    this.#begin = part(this.#dialog, '[data-is=begin]', HTMLButtonElement)
    this.#leave = part(this.#dialog, '[data-is=leave]', HTMLButtonElement)
    this.#reason = part(this.#dialog, 'input', HTMLInputElement)
    this.#leave.addEventListener('click', () => this.#dialog.close())
    this.#dialog.addEventListener('submit', (event) => {
      event.preventDefault()
      void this.#handOver()
    })
    // It cannot be called back: whoever began it sees how it ends.
    this.#dialog.addEventListener('cancel', (event) => {
      if (this.#isRunning) event.preventDefault()
    })
  }

  /** Shows what would happen. */
  async open(): Promise<void> {
    this.#reason.value = ''
    this.#reason.disabled = false
    this.#begin.hidden = false
    this.#begin.disabled = true
    say(this.#leave, 'Cancel')
    this.#say('preview', 'Asking what would happen…')
    this.#say('result', '')
    this.#dialog.removeAttribute('data-result')
    this.#dialog.showModal()
    this.#reason.focus()
    try {
      const { from, to, says } = await this.#ask({ isDryRun: true })
      this.#to = to
      this.#say('preview', `Member ${from} would hand over to member ${to}. ${sentence(says)}`)
      this.#begin.disabled = false
    } catch (error) {
      this.#say('preview', messageOf(error))
      this.#reason.disabled = true
    }
  }

  async #handOver(): Promise<void> {
    if (this.#isRunning || this.#begin.disabled) return
    this.#isRunning = true
    this.#begin.disabled = true
    this.#leave.disabled = true
    this.#reason.disabled = true
    const began = steady()
    const tell = () => this.#say('result', `Handing over… ${duration(steady() - began)}`)
    this.#say('result', 'Handing over…')
    const stop = every(1_000, tell)
    try {
      const { says } = await this.#ask({ to: this.#to, reason: this.#reason.value })
      this.#end('done', sentence(says))
    } catch (error) {
      this.#end('failed', messageOf(error))
    } finally {
      stop()
      this.#isRunning = false
    }
  }

  #end(result: 'done' | 'failed', text: string): void {
    this.#dialog.setAttribute('data-result', result)
    this.#say('result', text)
    this.#begin.hidden = true
    this.#leave.disabled = false
    say(this.#leave, 'Close')
    this.#leave.focus()
  }

  async #ask(wish: object): Promise<SwitchoverAnswer> {
    // The answer comes from this same library.
    return (await this.#contact.ask('/switchover', wish, longestMs)) as SwitchoverAnswer
  }

  #say(name: string, text: string): void {
    say(part(this.#dialog, `[data-is=${name}]`), text)
  }
}

function messageOf(error: unknown): string {
  return sentence(error instanceof Error ? error.message : String(error))
}
