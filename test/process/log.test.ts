// suite: integration, alone
/**
 * What `logTo` writes for a real pair during a switchover, a fault and the peer's exit.
 */

import { PairError, type PairEvent } from 'hotpair'
import { type Logger, logTo } from 'hotpair/operator'
import t from 'tap'
import { collect, echo, openPair } from '../member/support.js'
import { eventually, soon } from '../support/timing.js'

interface Line {
  readonly level: string
  readonly fields: { readonly event?: PairEvent; readonly err?: unknown }
  readonly message: string
}

/** Called like pino: fields first. */
function recordingLogger(lines: Line[]): Logger {
  const at = (level: string) => (fields: object, message: string) => {
    // The assertions below check these fields.
    lines.push({ level, fields: fields as Line['fields'], message })
  }
  return { info: at('info'), warn: at('warn'), error: at('error') }
}

t.test('each event of a pair is one line, with a level and a sentence', async (t) => {
  const { first, second } = await openPair(t, echo)
  const lines: Line[] = []
  const stop = logTo(second, recordingLogger(lines))
  const roles = collect(second, 'role')
  await soon(first.switchover(), 'the peer is primary')
  await soon(second.until('paired'), 'the members are paired')
  second.report(new PairError('ERR_HOTPAIR_DELIVER', 'the printer\nis out of paper'))
  await first.close()
  await eventually(() => second.mode === 'solo', 'it runs without a standby')
  const isEndOfLink = ({ event }: Line['fields']) => event?.type === 'link' && !event.up
  await eventually(() => lines.some(({ fields }) => isEndOfLink(fields)), 'the link ends')

  const logged = lines.map(({ level, message }) => `${level}: ${message}`)
  t.match(lines[0]?.fields, { pair: 'test', member: 'b' })
  t.equal(logged[0], `warn: ${second.status().limits[0]}`, 'the limits come first')
  t.match(logged[0], /arbiter 'none'/)
  for (const pattern of [
    /^info: changed from standby to primary in epoch \d+: switchover$/,
    /^info: paired with a standby that can take over in epoch \d+$/,
    /^error: the printer\\nis out of paper \(ERR_HOTPAIR_DELIVER\)$/,
    /^warn: running without a standby in epoch \d+$/,
    /^warn: the data link to 127.0.0.1:\d+ is down: ./,
  ]) {
    t.ok(
      logged.some((line) => pattern.test(line)),
      String(pattern),
    )
  }
  const fault = lines.find(({ fields }) => fields.event?.type === 'fault')
  t.match(fault?.fields.err, { code: 'ERR_HOTPAIR_DELIVER' })
  const roleEvents = lines
    .map(({ fields }) => fields.event)
    .filter((event) => event?.type === 'role')
  t.same(roleEvents, roles, 'the event itself is among the fields')

  stop()
  const count = lines.length
  await second.close()
  t.equal(second.role, 'stopped')
  t.equal(lines.length, count, 'nothing is written any more')
})
