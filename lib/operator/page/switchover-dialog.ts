/**
 * The switchover dialog: shows a dry run, asks for a reason, then shows the result.
 */

import type { SwitchoverAnswer, SwitchoverRequest } from '#lib/operator/client.js'
import { duration, sentence } from '../text/format.js'
import type { Client } from './client.js'
import { every, monotonicMs } from './clock.js'
import { find, setText } from './dom.js'

/** Longer than the members' own timeouts. */
const timeoutMs = 30_000

export class SwitchoverDialog {
  readonly #client: Client
  readonly #dialog: HTMLDialogElement
  readonly #submit: HTMLButtonElement
  readonly #cancel: HTMLButtonElement
  readonly #reason: HTMLInputElement
  #isRunning = false
  /** The target of the dry run. Naming it keeps a concurrent switchover from being reversed. */
  #to: SwitchoverAnswer['to'] | undefined

  constructor(client: Client) {
    this.#client = client
    this.#dialog = find(document, '#switchover', HTMLDialogElement)
    this.#submit = find(this.#dialog, '[data-is=submit]', HTMLButtonElement)
    this.#cancel = find(this.#dialog, '[data-is=cancel]', HTMLButtonElement)
    this.#reason = find(this.#dialog, 'input', HTMLInputElement)
    this.#cancel.addEventListener('click', () => this.#dialog.close())
    this.#dialog.addEventListener('submit', (event) => {
      event.preventDefault()
      void this.#run()
    })
    // A running switchover cannot be cancelled, so keep the dialog open for its result.
    this.#dialog.addEventListener('cancel', (event) => {
      if (this.#isRunning) event.preventDefault()
    })
  }

  async open(): Promise<void> {
    this.#reason.value = ''
    this.#reason.disabled = false
    this.#submit.hidden = false
    this.#submit.disabled = true
    setText(this.#cancel, 'Cancel')
    this.#set('preview', 'Checking…')
    this.#set('result', '')
    this.#dialog.removeAttribute('data-result')
    this.#dialog.showModal()
    this.#reason.focus()
    try {
      const { from, to, says: summary } = await this.#request({ isDryRun: true })
      this.#to = to
      this.#set('preview', `Member ${from} would hand over to member ${to}. ${sentence(summary)}`)
      this.#submit.disabled = false
    } catch (error) {
      this.#set('preview', messageOf(error))
      this.#reason.disabled = true
    }
  }

  async #run(): Promise<void> {
    if (this.#isRunning || this.#submit.disabled) return
    this.#isRunning = true
    this.#submit.disabled = true
    this.#cancel.disabled = true
    this.#reason.disabled = true
    const startedAt = monotonicMs()
    const showProgress = () =>
      this.#set('result', `Switching over… ${duration(monotonicMs() - startedAt)}`)
    this.#set('result', 'Switching over…')
    const stop = every(1_000, showProgress)
    try {
      const { says: summary } = await this.#request({ to: this.#to, reason: this.#reason.value })
      this.#showResult('done', sentence(summary))
    } catch (error) {
      this.#showResult('failed', messageOf(error))
    } finally {
      stop()
      this.#isRunning = false
    }
  }

  #showResult(result: 'done' | 'failed', text: string): void {
    this.#dialog.setAttribute('data-result', result)
    this.#set('result', text)
    this.#submit.hidden = true
    this.#cancel.disabled = false
    setText(this.#cancel, 'Close')
    this.#cancel.focus()
  }

  async #request(request: SwitchoverRequest): Promise<SwitchoverAnswer> {
    // The server is this library, so the body is not validated.
    return (await this.#client.request('/switchover', request, timeoutMs)) as SwitchoverAnswer
  }

  #set(field: string, text: string): void {
    setText(find(this.#dialog, `[data-is=${field}]`), text)
  }
}

function messageOf(error: unknown): string {
  return sentence(error instanceof Error ? error.message : String(error))
}
