// suite: integration, alone
/**
 * `hotpair replay`: no difference for a deterministic application; otherwise the frame, the path in
 * the state and the offending call.
 */

import t, { type Test } from 'tap'
import { replayText } from '#lib/cli/commands/replay.js'
import type { ReplayReport } from '#lib/replay/report.js'
import { seenIn, seldom, till } from './programs/tills.js'
import { hotpair, journalOf, moduleOf } from './replaying.js'

/** What is found with `app` over `journal`. */
function reportOn(t: Test, app: string, journal: string): ReplayReport {
  const { code, out, err } = hotpair('--app', moduleOf(app), '--json', journal)
  t.equal(err, '')
  const report: ReplayReport = JSON.parse(out)
  t.equal(code, report.isEqual ? 0 : 1)
  return report
}

function found(t: Test, app: string, journal: string) {
  return reportOn(t, app, journal).replayed[0]?.difference
}

t.test('a deterministic program is replayed equal', async (t) => {
  const journal = await journalOf('equal', 3_000)
  const { code, out, err } = hotpair('--app', moduleOf('sound', 'default'), journal)
  t.match({ code, err }, { code: 0, err: '' })
  t.match(out, /line-4, member a, version 7, .*: 3,000 frames\n/)
  t.match(out, /Both runs match the journal/)
})

t.test('a clock in the state is named, with its line and the place in the state', async (t) => {
  const journal = await journalOf('clock', 1_234)
  const difference = found(t, 'clock', journal)
  t.match(difference, {
    between: 'runs',
    from: 0,
    to: 1,
    frame: { frameNo: 1, source: 's', seq: 1, data: { bytes: 9, text: 'article-7' } },
    state: { path: "state.sold.get('article-7').last", values: [/^\d+$/, /^\d+$/] },
    calls: [/frame 1 called Date\.now\(\), .*: use ctx\.now \(at .*tills\.[jt]s:\d+:\d+\)/],
    isByLoad: false,
  })
})

t.test('a rare random value that only affects the state is found at its frame', async (t) => {
  const journal = await journalOf('chance', 5_000)
  const difference = found(t, 'chance', journal)
  t.match(difference, {
    between: 'runs',
    state: { path: /^state\.sold\.get\('article-\d+'\)\.last$/ },
    calls: [/called Math\.random\(\)/],
  })
  const { frameNo, time } = difference?.frame ?? { frameNo: 0, time: '' }
  t.equal(Date.parse(time) % seldom, 0)
  t.ok(frameNo <= seldom, 'the first of them')
})

t.test('data outside the state shows when a run is restored from a snapshot', async (t) => {
  const journal = await journalOf('order', 640, till({ names: seenIn(new Set()) }))
  const report = reportOn(t, 'order', journal)
  t.match(report.replayed[0]?.difference, {
    between: 'runs',
    frame: { frameNo: 30 },
    isByLoad: true,
    calls: { length: 0 },
    runs: [{ outputs: [{ text: /^60: article-7 / }] }, { outputs: [{ text: /^60: article-9 / }] }],
  })
  const text = replayText(report)
  t.match(text, /The runs differ at frame 30\.\n {2}input 30 of "s", .*, 9 bytes: "article-3"\n/)
  t.match(text, /process\(\) keeps data outside the state/)
})

t.test('another version differs from the journal, and both versions show where', async (t) => {
  const journal = await journalOf('dearer', 100)
  t.match(found(t, 'dearer', journal), {
    between: 'journal',
    frame: { frameNo: 10 },
    departure: { in: 'outputs' },
    runs: [{ outputs: [{ text: /^30: / }] }, { outputs: [{ text: /^30: / }] }],
    recorded: { outputs: [{ number: 1 }] },
  })
  const { code, out } = hotpair('--app', moduleOf('sound'), '--app', moduleOf('dearer'), journal)
  t.equal(code, 1)
  t.match(out, /differ at frame 1\.\n.*\n {2}state\.total\n {4}run 1: 2\n {4}run 2: 3\n/)
})

t.test('two journals are compared, with an application and without', async (t) => {
  const one = await journalOf('one', 1_000)
  const other = await journalOf(
    'other',
    1_200,
    till({ at: (now) => (now % 1_000 === 495 ? 0 : now) }),
  )
  const same = hotpair(one, await journalOf('same', 900))
  t.match(same, { code: 0, out: /match in their 900 common frames/ })
  const { code, out } = hotpair('--app', moduleOf('sound'), one, other)
  t.equal(code, 1)
  t.match(out, /The members' states differ after frame 500\.\n/)
  t.match(out, /Replay of .*one\.journal:\nBoth runs match the journal/)
  t.match(out, /Replay of .*other\.journal:\nThe state differs from the journal after frame 500/)
})
