/** The text shown before a member is forced: what each has, and what may be lost. */

import t from 'tap'
import { forceText } from '#lib/cli/commands/switchover.js'
import type { MemberStatus } from '#lib/operator/status.js'
import { pairOf, primary } from '../statuses.js'

function fenced(whole: number): Partial<MemberStatus> {
  const counts = { ...primary.counts, whole }
  return { role: 'fenced', mode: undefined, peer: undefined, counts }
}

/** The text below the table. */
function below(text: string): string | undefined {
  return text.split('\n\n')[2]
}

t.test('both members are shown side by side', async (t) => {
  const text = forceText(pairOf(fenced(8_211), fenced(8_214)), 'b')
  t.equal(
    text,
    [
      'line-4: nobody is primary',
      '',
      '        a              b',
      'role    fenced         fenced',
      'state   8,211 frames   8,214 frames',
      '',
      'Data that only a has will be lost.',
    ].join('\n'),
  )
})

t.test('the command warns if the peer has more data or is unreachable', async (t) => {
  t.equal(
    below(forceText(pairOf(fenced(8_214), fenced(8_211)), 'b')),
    'WARNING: a has more data: 8,214 frames against 8,211 on b.\n' +
      'Data that only a has will be lost. Did you mean --to a?',
  )
  t.equal(
    below(forceText(pairOf({ unseen: 'control-a:7480 closed the connection' }, fenced(1)), 'b')),
    'WARNING: no status from a (control-a:7480 closed the connection).\n' +
      'If a is still primary, this causes split brain. Make sure that it is down.\n' +
      'Data that only a has will be lost.',
  )
  const blank = { ...fenced(0), role: 'starting' as const }
  t.equal(below(forceText(pairOf(fenced(5), blank), 'a')), 'b has no data to lose.')
})

t.test('with two copies, a starting member is warned of the tail', async (t) => {
  const storage = { state: 'ok', secondCopy: { tailBytes: 0, quotaBytes: 0 } }
  const pair = pairOf({ ...fenced(5), role: 'starting' }, { ...fenced(5), storage })
  t.match(forceText(pair, 'a'), 'log tail')
  t.notMatch(forceText(pair, 'b'), 'log tail')
})

t.test('after a stopped replay, the end of the log counts', async (t) => {
  const stopped = (at, epoch, frames) => ({
    ...fenced(at),
    storage: { state: 'unusable', logEnd: { epoch, frames } },
  })
  for (const newer of [stopped(6, 3, 220), stopped(6, 4, 200)]) {
    const pair = pairOf(newer, stopped(24, 3, 213))
    t.match(forceText(pair, 'b'), /213 frames.*Did you mean --to a/s)
    t.notMatch(forceText(pair, 'a'), 'WARNING')
  }
})
