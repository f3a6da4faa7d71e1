/** An application that does nothing. SIGUSR2 starts a switchover. */

import type { Member } from 'hotpair'

export const app = { init: () => ({}), process() {}, deliver() {} }

export function feed(member: Member<object>): void {
  process.on('SIGUSR2', () => void member.switchover().catch(() => {}))
}
