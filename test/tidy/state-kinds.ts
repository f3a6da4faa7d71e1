/** The server and the storage treat every kind of state alike (docs/ARCHITECTURE.md#kinds-of-state). */
import { matches, type Rule } from './source.js'

const covered = /^lib\/(storage|server(?!\/(machine|versions)\/))\/.*\.ts$/

/** Found in code, without its comments and strings. */
const names = new RegExp(
  [
    String.raw`\b(?:programOf|tableProgramOf|TableProgram|tablesSetting|codeKey|RegionPort)\b`,
    String.raw`(?<!#)\b(?:tables|region|sessions)\b|\b(?:is|has)(?:Tables|Service|Region)\b`,
    String.raw`\bapp(?:\??\.state\b|\[program\])|\bsuspects\.handlers\b|\bmachine\.constructor\b`,
    String.raw`\.outcome\s*(?:&&|\|\||[!=]==|\? )|\bif \(!?[\w.]+\.outcome\)`,
  ].join('|'),
  'g',
)

/** The settings that name a kind, and the modules that implement one. */
const strings = /[sS]ettings\['(?:state|code)'\]|'tables'|machine\/(?!state-machine|create)[\w-]+/g

const advice = (found: string) =>
  `${found} asks for the kind of state; use a method or trait of the StateMachine`

export const stateKinds: Rule = {
  name: 'in server and storage, only machine/ and versions/ know the kind of state',
  refuses: [
    { 'lib/server/primary.ts': 'if (replica.tables) run()' },
    { 'lib/server/transfer/sender.ts': 'const { region } = options' },
    { 'lib/server/replica/replica.ts': 'programOf(app)' },
    { 'lib/server/replica/replica.ts': 'if (frame.outcome && isLate) return' },
    { 'lib/server/server.ts': 'const canMigrate = !app.state' },
    { 'lib/server/primary.ts': 'replica.suspects.handlers?.wait()' },
    { 'lib/server/server.ts': "import { TableMachine } from './machine/table-machine.js'" },
    { 'lib/server/inspect/state-scan.ts': "Object.hasOwn(state, 'tables')" },
    { 'lib/storage/compaction.ts': 'hasTables(settings)' },
    { 'lib/storage/storage.ts': 'codeKey in settings' },
    { 'lib/storage/player.ts': "settings['state'] === 'plain'" },
    { 'lib/storage/recovery.ts': 'if (entry.outcome) return' },
  ],
  accepts: [
    { 'lib/server/machine/create.ts': 'tableProgramOf(app)' },
    { 'lib/server/versions/stored-version.ts': 'hasTables(settings)' },
    { 'lib/server/server.ts': "import { createMachine } from './machine/create.js'" },
    { 'lib/server/replica/frame-log.ts': 'frame.outcome?.length // Only with tables.' },
    { 'lib/storage/storage.ts': 'machine.traits.logsResults' },
  ],
  check: (sources) =>
    sources
      .filter(({ path }) => covered.test(path))
      .flatMap((source) => [
        ...matches(source, 'code', names, advice),
        ...matches(source, 'uncommented', strings, advice),
      ]),
}
