/**
 * Tests the nemesis's command line, its JSON output, and the command that it prints to repeat a
 * run.
 */

import t from 'tap'
import { detailsJson, outcomeJson } from './report.js'
import { nemesisFaults, type Outcome } from './run.js'
import { commandOf, parseSettings } from './settings.js'

const root = { clock: 4_711, why: undefined }
const unprivileged = { clock: 4_711, why: 'network namespaces need root' }

t.test('by default, all available faults run for one minute', async (t) => {
  const wanted = {
    minutes: 1,
    seed: 4_711,
    unit: 'embedded',
    arbiter: 'none',
    rate: 2000,
    storage: undefined,
  } as const
  const all = {
    hangAfterMs: undefined,
    windowMs: undefined,
    hasNetwork: true,
    faults: nemesisFaults('embedded', true, 'none'),
    json: false,
  }
  t.same(parseSettings([], root), { ...wanted, ...all })
  const own = {
    hangAfterMs: undefined,
    windowMs: undefined,
    hasNetwork: false,
    faults: nemesisFaults('embedded', false, 'none'),
    json: false,
  }
  t.same(parseSettings([], unprivileged), { ...wanted, ...own })
  t.notOk(own.faults.includes('cut'), 'there is nothing to cut')
  t.equal(parseSettings(['--help'], root), undefined)
})

t.test('errors name the option and its bounds', async (t) => {
  const refused = (args: readonly string[], message: RegExp) =>
    t.throws(() => parseSettings(args, root), { message })
  refused(['--minutes', '0'], /--minutes must be a number from 0.1 to 120, not 0/)
  refused(['--seed', '1.5'], /--seed must be a whole number, not 1.5/)
  refused(['--rate', ''], /--rate must be a number from 500 to 10000/)
  refused(['--unit', 'apart'], /--unit must be embedded or process, not apart/)
  refused(['--arbiter', 'raft'], /--arbiter must be none, witness or etcd, not raft/)
  refused(['--faults', 'kill,unit-kill'], /--faults must be from .*; not unit-kill/)
  refused(['--sed', '1'], /--sed/)
  t.throws(() => parseSettings(['--faults', 'cut'], unprivileged), { message: /not cut/ })
})

t.test('the printed command repeats the run', async (t) => {
  const args = ['--minutes', '0.5', '--seed', '7', '--unit', 'process', '--hang-after', '900']
  args.push('--window', '800', '--faults', 'kill,cut')
  const settings = parseSettings(args, root)
  if (settings === undefined) throw new Error('there are settings')
  const command = commandOf(settings).split(' ').slice('npm run nemesis --'.split(' ').length)
  t.same(parseSettings(command, root), settings)
})

t.test(
  '--service defaults to storage and a witness, and uses namespaces only for partitions',
  async (t) => {
    const settings = parseSettings(['--service'], root)
    t.hasStrict(settings, { storage: 'always', arbiter: 'witness', hasNetwork: true })
    t.equal(parseSettings(['--service'], unprivileged).hasNetwork, false)
    const chosen = parseSettings(
      '--service --storage interval --faults kill,stop,overlap'.split(' '),
      root,
    )
    t.hasStrict(chosen, { storage: 'interval', hasNetwork: false })
    t.same(parseSettings(commandOf(chosen).split(' ').slice(4), root), chosen)
    for (const [args, message] of [
      ['--storage always', /--storage needs --service/],
      ['--service --storage never', /--storage must be always or interval/],
      ['--service --arbiter none', /--service needs --arbiter/],
      ['--service --unit process', /--service needs --unit/],
      ['--service --faults poison', /not poison/],
      ['--service --faults kill,overlap', /overlap needs two other faults/],
    ]) {
      t.throws(() => parseSettings(args.split(' '), root), { message })
    }
  },
)

t.test('the last line has exactly these fields and at most 50 violations', async (t) => {
  const outcome: Outcome = {
    faults: [{ name: 'kill', silenceMs: 12, tookMs: 900 }],
    takeovers: 1,
    outputs: 100,
    lost: 0,
    duplicated: 0,
    twoOpenGates: 0,
    missed: 1,
    unjudged: 2,
    longestSilenceMs: 14,
    splits: [{ fault: 'cut', atS: 3.5, ms: 900, bothRuled: true, orphans: 3 }],
    violations: Array.from({ length: 60 }, (_, index) => `violation ${index}`),
  }
  t.strictSame(JSON.parse(outcomeJson(2, outcome)), {
    minutes: 2,
    faults: 1,
    takeovers: 1,
    outputs: 100,
    lost: 0,
    duplicated: 0,
    twoOpenGates: 0,
    longestSilenceMs: 14,
    violations: outcome.violations.slice(0, 50),
  })
  const { splits, missed, unjudged } = outcome
  t.strictSame(JSON.parse(detailsJson(outcome)), { splits, missed, unjudged })
})
