/**
 * A logger that is handed in: what a real pair tells it, line by line, through a switchover, a
 * fault and the end of the other member.
 */

import { PairError, type PairEvent } from 'hotpair'
import { type Logger, logTo } from 'hotpair/operator'
import t from 'tap'
import { collect, echo, eventually, openPair, soon } from '../member/support.js'

t.setTimeout(300_000)

interface Line {
  readonly level: string
  readonly fields: { readonly event?: PairEvent; readonly err?: unknown }
  readonly message: string
}

/** Called like pino: fields first. */
function keeping(lines: Line[]): Logger {
  const at = (level: string) => (fields: object, message: string) => {
    // What is compared below is whether these are the fields.
    lines.push({ level, fields: fields as Line['fields'], message })
  }
  return { info: at('info'), warn: at('warn'), error: at('error') }
}

t.test('each event of a pair is one line, with a level and a sentence', async (t) => {
  const { first, second } = await openPair(t, echo)
  const lines: Line[] = []
  const stop = logTo(second, keeping(lines))
  const roles = collect(second, 'role')
  await soon(first.switchover(), 'the other member rules')
  await soon(second.until('paired'), 'the pair is whole')
  second.report(new PairError('ERR_HOTPAIR_DELIVER', 'the printer is out of paper'))
  await first.close()
  await eventually(() => second.mode === 'solo', 'it rules alone')
  const isEndOfLink = ({ event }: Line['fields']) => event?.type === 'link' && !event.up
  await eventually(() => lines.some(({ fields }) => isEndOfLink(fields)), 'the link ends')

  const said = lines.map(({ level, message }) => `${level}: ${message}`)
  t.match(lines[0]?.fields, { pair: 'test', member: 'b' })
  t.match(said[0], /^warn: arbiter 'none': two members .* may both rule$/, 'first what is not safe')
  t.ok(said.includes('info: this member is primary, after standby: switchover'))
  t.ok(said.includes('info: the standby is in sync and may take over'))
  t.ok(said.includes('error: the printer is out of paper'))
  t.ok(said.includes('warn: this member rules alone'))
  t.ok(said.some((line) => /^warn: the data link to 127.0.0.1:\d+ is down: ./.test(line)))
  const fault = lines.find(({ fields }) => fields.event?.type === 'fault')
  t.match(fault?.fields.err, { code: 'ERR_HOTPAIR_DELIVER' })
  const told = lines.map(({ fields }) => fields.event).filter((event) => event?.type === 'role')
  t.same(told, roles, 'the event itself is among the fields')

  stop()
  const count = lines.length
  await second.close()
  t.equal(second.role, 'stopped')
  t.equal(lines.length, count, 'nothing is written any more')
})
