/**
 * Prompts for the token. It is kept in `sessionStorage`, so other tabs cannot read it and it is
 * discarded with this tab.
 */

import { find, setText } from './dom.js'

const key = 'hotpair-token'

export function storedToken(): string | undefined {
  return sessionStorage.getItem(key) ?? undefined
}

/** Resolves with the entered token. `wasWrong`: the member refused the previous one. */
export function promptForToken(wasWrong: boolean): Promise<string> {
  const dialog = find(document, '#ask-token', HTMLDialogElement)
  const field = find(dialog, 'input', HTMLInputElement)
  const message = wasWrong
    ? 'This token is wrong. After ten wrong tokens, your address is locked out for a minute.'
    : 'Enter the operator token of this pair.'
  setText(find(dialog, '[data-is=message]'), message)
  dialog.toggleAttribute('data-wrong', wasWrong)
  field.value = ''
  dialog.showModal()
  return new Promise((resolve) => {
    const onClose = () => {
      // Escape closes the dialog, but the page is useless without a token.
      if (field.value === '') return dialog.showModal()
      dialog.removeEventListener('close', onClose)
      sessionStorage.setItem(key, field.value)
      resolve(field.value)
    }
    dialog.addEventListener('close', onClose)
  })
}
