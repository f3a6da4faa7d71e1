// suite: integration
/**
 * Operator actions reach the application's log, which outlives the member's event log.
 */

import { type Logger, OperatorClient } from 'hotpair/operator'
import t from 'tap'
import { soon } from '../support/timing.js'
import { openServedPair, token } from './support.js'

t.test('a switchover and a refused request are logged with client and reason', async (t) => {
  const lines: unknown[] = []
  const at = (level: string) => (fields: object, message: string) => {
    lines.push({ level, message, ...fields })
  }
  const logger: Logger = { info: at('info'), warn: at('warn'), error: at('error') }
  const { a } = await openServedPair(t, { logger, token })
  const ask = (shown: string) => {
    return new OperatorClient(new URL(a.url), shown).switchover({ reason: 'new fans' }, 10_000)
  }
  t.match(await ask('a token of another pair').catch((error) => error), { status: 401 })
  await soon(ask(token), 'an answer')
  t.match(lines, [
    { level: 'warn', pair: 'test', member: 'a', event: { type: 'operator', what: 'refused' } },
    { level: 'warn', message: /^switchover requested by .*: new fans$/ },
  ])
})
