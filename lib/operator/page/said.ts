/**
 * What screen readers say aloud: that a role has changed, or whether the pair would go on. Figures
 * that change all the time are never said by themselves.
 */

import type { PairStatus } from '#lib/operator/status.js'
import { part, say } from './dom.js'
import type { Outlook } from './outlook.js'

export class Said {
  #roles: string | undefined
  #answer: string | undefined

  /** Says what differs from before. */
  tell({ members }: PairStatus, outlook: Outlook): void {
    const wordOf = (sight: PairStatus['members']['a']) =>
      'role' in sight ? sight.role : 'not seen'
    const roles = `Member a is ${wordOf(members.a)}, member b is ${wordOf(members.b)}.`
    const isFirst = this.#roles === undefined
    const isNews = !isFirst && (this.#roles !== roles || this.#answer !== outlook.says)
    this.#roles = roles
    this.#answer = outlook.says
    if (isNews) say(part(document, '#said'), `${roles} ${outlook.question} ${outlook.says}.`)
  }
}
