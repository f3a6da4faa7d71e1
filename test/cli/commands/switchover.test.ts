/**
 * What is shown before a member is forced: what both hold, and a warning where more would be lost.
 */

import t from 'tap'
import { forceText } from '#lib/cli/commands/switchover.js'
import type { MemberStatus } from '#lib/operator/status.js'
import { pairOf, primary } from '../statuses.js'

function fenced(whole: number): Partial<MemberStatus> {
  const counts = { ...primary.counts, whole }
  return { role: 'fenced', mode: undefined, peer: undefined, counts }
}

/** What stands below the table. */
function below(text: string): string | undefined {
  return text.split('\n\n')[2]
}

t.test('both members stand side by side', async (t) => {
  const text = forceText(pairOf(fenced(8_211), fenced(8_214)), 'b')
  t.equal(
    text,
    [
      'line-4: nobody is primary',
      '',
      '        a              b',
      'role    fenced         fenced',
      'holds   8,211 frames   8,214 frames',
      '',
      'What only a holds will be lost.',
    ].join('\n'),
  )
})

t.test('where the other one holds more, or is not seen, it warns', async (t) => {
  t.equal(
    below(forceText(pairOf(fenced(8_214), fenced(8_211)), 'b')),
    'WARNING: a holds more: 8,214 frames, b 8,211.\n' +
      'What only a holds will be lost. Should it not be --to a?',
  )
  t.equal(
    below(forceText(pairOf({ unseen: 'control-a:7480 has ended the connection' }, fenced(1)), 'b')),
    'WARNING: a is not seen (control-a:7480 has ended the connection).\n' +
      'If it rules, both will; what only it holds is lost. Make sure that it is down.',
  )
  const blank = { ...fenced(0), role: 'starting' as const }
  t.equal(below(forceText(pairOf(fenced(5), blank), 'a')), 'b holds nothing that could be lost.')
})
