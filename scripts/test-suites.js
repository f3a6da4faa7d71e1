/** Assigns every test file and check to one suite. docs/TESTING.md describes the suites. */
import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { root } from './command.js'

/**
 * @typedef {object} Job One Node.js process.
 * @property {string} name
 * @property {readonly string[]} args
 * @property {string} [node] The executable, if not that of this process.
 * @property {NodeJS.ProcessEnv} [env]
 * @property {'computing' | 'timed' | undefined} [lane] A timed job waits for the earlier computing ones.
 * @property {boolean} [hasLowPriority]
 * @property {boolean} [needsSummary] It fails unless it prints how many tests it ran.
 *
 * @typedef {object} Suite
 * @property {readonly Job[]} jobs
 * @property {number} concurrency
 * @property {readonly Job[]} [background] Run one at a time, on the processor time that `jobs` leave.
 * @property {readonly Job[]} [after] Run once all jobs have ended.
 * @property {boolean} [failsOnSkip]
 */

/**
 * Path prefixes under test/. The first match decides; a file without one is in `quick`.
 *
 * @type {readonly (readonly [suite: string, ...prefixes: string[]])[]}
 */
const assignments = [
  ['lint', 'tidy.'],
  // Need root.
  ['full', 'process/partitions', 'process/nemesis', 'process/surroundings', 'kubernetes/'],
  // Use detection windows that need an idle machine.
  ['full', 'process/false-alarms', 'process/zombie', 'process/beat-settings'],
  ['full', 'process/former-large-state'],
  // Start dozens of processes, or the compiler.
  ['full', 'compat/0.4.0/commands', 'compat/0.4.0/stored-variants', 'compat/0.4.0/commonjs'],
  // Whole builds and exhaustive checks.
  ['full', 'package/release', 'package/git', 'tidy/headers', 'core/reach', 'process/demo-faults'],
  ['full', 'process/cold-starts', 'process/live', 'sim/scenarios-sweeps'],
  // Needs Bun and Deno.
  ['full', 'package/runtimes'],
  // Installs Jest.
  ['full', 'package/jest'],
  // Twenty faults, and three hosts with three brokers.
  ['full', 'brokers/mqtt-faults', 'brokers/nats-long', 'partitions/cluster'],
  // A real kill and a real switchover.
  ['quick', 'process/quick-start', 'member/switchover'],
  // Starts no other process.
  ['quick', 'compat/0.4.0/surface'],
  // Need etcd, Chromium, promtool, openssl, git or the npm registry.
  ['integration', 'arbiter/etcd/etcd', 'operator/', 'package/'],
  [
    'integration',
    'config/certificate',
    'member/certificate',
    'peer/certificate',
    'peer/side-connections',
    'service/tls',
  ],
  // Need mosquitto or nats-server.
  ['integration', 'brokers/', 'partitions/hosts'],
  // Start many processes or pairs.
  ['integration', 'dev/mistakes', 'dev/page', 'dev/reload'],
  ['integration', 'process/', 'compat/', 'examples/', 'agree/commands', 'peer/read-out'],
  ['integration', 'native/hang', 'native/teardown', 'native/region', 'native/snapshot-'],
  ['integration', 'member/rotation', 'member/rejections', 'member/lifecycle', 'member/folder'],
  ['integration', 'member/problems', 'member/large-state', 'native/keeper', 'nemesis/service/run'],
  ['integration', 'member/shared-state', 'member/refused', 'cli/commands/doctor-advice', 'runner.'],
  ['integration', 'service/external-calls', 'partitions/stop', 'partitions/init'],
  ['integration', 'replay/tables'],
  // Take seconds of processor time.
  ['integration', 'service/http.', 'service/overload', 'storage/backup', 'tables/waiting-calls'],
  // Thousands of generated cases.
  ['integration', 'server/inspect/digest.', 'replay/player'],
  // Long simulations.
  ['integration', 'sim/scenarios-arbiter', 'sim/repeatable', 'sim/handover', 'sim/mixed'],
  ['integration', 'sim/storage/', 'sim/hang', 'sim/observer', 'sim/link-thread'],
  ['integration', 'sim/journal', 'sim/bounds', 'sim/limits', 'sim/timers'],
]

/** These only compile or simulate, and keep a processor busy. */
const computing = /^(package\/(?!runtimes)|tidy\/|core\/|sim\/)/
/** These test timeouts with short windows, so they start after those. */
const timed = new RegExp(
  [
    '^process/(demo|faults|roles|unit|on-hang|leftovers|retime|unauthenticated|service)',
    'process/(shared-state|quick-start|hotpair-doctor|hotpair-run)',
    'member/(input|rejections|observe|switchover|certificate)',
    'native/(hang|heartbeat|crash|teardown)',
    'brokers/(mqtt.test|lost-broker|nats-input)',
    'examples/(auction|brokers|replay)',
    '(operator/page/agreement|compat/surface|nemesis/service/run)',
  ].join('|^'),
)
/** Started early, so that no long job is left running alone at the end. */
const longest = /^(compat\/|process\/(former|storage))/
/** Files with the same match share a process. Those with real pairs mostly wait, so their groups are small. */
const groups = [
  ...[
    'sim/storage',
    'sim',
    'core',
    'wire',
    'server',
    'cli',
    'replay',
    'files',
    'peer',
    'arbiter',
    'web',
    'tables',
  ].map((folder) => `${folder}/`),
  '(agree|api|calls|config|health|memory|mqtt|nats|nemesis|receiver|storage|unit|util)/',
  'native/(any-words|crc32c|outbox|sent-marks|siphash|snapshot.test)',
  ...['operator/http/', 'operator/([a-lp-t](?!age)|page/(contrast|series))'],
  ...['member/[a-b]', 'member/[d-l]', 'member/[o-p]', 'member/[r-w]'],
  ...['service/[a-c]', 'service/[d-e]', 'service/[f-l]', 'service/[o-w]'],
]
/** These measure the process, or need its globals unchanged. */
const isolated =
  /^(member\/(determinism|garbage|large-state|libraries|warmup)|service\/(app-module|fingerprint|strict|typescript))|unauthenticated/
/** A file that configures its root test needs a process of its own. */
const usesRoot = /^(const .* = )?t\.(before|after|jobs|plan|capture|intercept|testdir)/m
/** Tests whose coverage counts. Collecting it slows a test down, so the others run without. */
const covering = /^(core|wire)\//
export const coverageFolder = join(root, '.cache/coverage')
const withCoverage = {
  NODE_V8_COVERAGE: coverageFolder,
  NODE_OPTIONS: '--conditions=hotpair-modules',
  HOTPAIR_PREBUILD: root,
}
/** Saves 0.1 s a process from Node.js 22, but makes coverage imprecise. */
const withCompileCache = { NODE_COMPILE_CACHE: join(root, '.cache/compiled') }
/** With extra certificates, Node.js parses its whole trust store at each start: 0.1 s a process. */
const offline = { NODE_EXTRA_CA_CERTS: undefined }
const withoutAsyncHooks = ['--require', './scripts/no-async-hooks.cjs']
const needsRegistry = /^package\//
/** Many tests wait for timeouts most of the time. */
const concurrency = 2 * Math.min(availableParallelism(), 8) + 1

/** @type {(name: string, commandLine: string) => Job} */
const command = (name, commandLine) => ({ name, args: commandLine.split(/\s+/) })

/** @type {(job: Job) => string} */
const suiteOf = ({ name }) =>
  assignments.find(([, ...prefixes]) => prefixes.some((each) => name.startsWith(each)))?.[0] ??
  'quick'

/** @type {(name: string) => number} */
const orderOf = (name) =>
  computing.test(name) ? 0 : timed.test(name) ? 3 : longest.test(name) ? 1 : 2

/** @type {readonly Job[]} */
const files = readdirSync(join(root, 'build-dev/test'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.test.js'))
  .sort()
  .sort((a, b) => orderOf(a) - orderOf(b))
  .map((name) => ({
    name,
    args: [...(name.startsWith('sim/') ? withoutAsyncHooks : []), `build-dev/test/${name}`],
    lane: computing.test(name) ? 'computing' : timed.test(name) ? 'timed' : undefined,
    env: needsRegistry.test(name) ? {} : offline,
    needsSummary: true,
  }))

/** @type {(suite: string) => Job[]} */
const filesOf = (suite) => files.filter((job) => suiteOf(job) === suite)

/**
 * @param {readonly Job[]} jobs
 * @returns {Job[]}
 */
function sharingProcesses(jobs) {
  /** @type {Map<string, Job>} */
  const shared = new Map()
  for (const job of jobs) {
    const path = `build-dev/test/${job.name}`
    const isAlone =
      job.lane === 'timed' ||
      isolated.test(job.name) ||
      usesRoot.test(readFileSync(join(root, path), 'utf8'))
    const group = isAlone ? undefined : groups.find((each) => job.name.match(`^${each}`))
    if (group === undefined) {
      shared.set(job.name, job)
      continue
    }
    const { args = [...withoutAsyncHooks, 'scripts/test-group.js'] } = shared.get(group) ?? {}
    shared.set(group, { ...job, name: `${group}*`, args: [...args, path] })
  }
  return [...shared.values()]
}

/**
 * Simulations take a third less time on the current LTS. docs/TESTING.md explains the flag.
 *
 * @param {Job} job
 * @param {string | undefined} node
 * @returns {Job}
 */
function simulatingOnLts(job, node) {
  if (!node || !/^sim\/|\bseeds \d/.test(job.name)) return job
  return { ...job, node, args: ['--no-turbo-fast-api-calls', ...job.args] }
}

/** `.ci/install-tools full` puts the server there. */
const newerNats = { HOTPAIR_TEST_NATS: '/opt/hotpair-nats/usr/sbin' }
const withNewerNats = files
  .filter(({ name }) => /^brokers\/nats-(connection|input|output)/.test(name))
  .map((job) => ({ ...job, name: `${job.name} with a newer server`, env: newerNats }))

/** The current LTS and newest release, the previous LTS, and the oldest supported version. */
const quickOnEachNode = ['26', '24', '20'].map((major) => {
  const bin = `/opt/hotpair-node${major}/bin`
  return {
    ...command(`quick suite on Node.js ${major}`, 'scripts/test.js'),
    node: `${bin}/node`,
    env: { PATH: `${bin}:${process.env['PATH']}` },
    needsSummary: true,
  }
})

const sim = 'build-dev/test/sim/swarm/main.js'
const demo = 'build-dev/examples/demo/main.js'

/** @type {Readonly<Record<string, Suite>>} */
export const suites = {
  lint: { concurrency, jobs: filesOf('lint') },
  quick: {
    concurrency,
    jobs: sharingProcesses(filesOf('quick')).map((job) => ({
      ...job,
      env: { ...job.env, ...(covering.test(job.name) ? withCoverage : withCompileCache) },
    })),
    after: [
      // The two excluded modules hold only types.
      command(
        '100 % coverage of lib/core and lib/wire',
        `node_modules/.bin/c8 report --100 --all --src=dist/modules --skip-full --temp-directory=.cache/coverage
          --include=dist/modules/core/**/*.js --include=dist/modules/wire/**/*.js
          --exclude=dist/modules/core/event.js --exclude=dist/modules/core/state.js`,
      ),
    ],
  },
  integration: {
    // Running pairs and browsers use processor time for as long as they are kept waiting.
    concurrency: concurrency - 1,
    jobs: [
      command('seeds 21 to 60', `${sim} --seed 21 --seeds 40`),
      ...sharingProcesses(filesOf('integration')),
    ].map((job) => simulatingOnLts(job, process.env['HOTPAIR_TEST_LTS'])),
  },
  full: {
    concurrency: 1,
    failsOnSkip: true,
    // Real processes come first, because their results vary.
    jobs: [
      command('benchmarks', 'build-dev/benchmarks/main.js all --quick --json'),
      command('demo', `${demo} --seed 1`),
      command('short demos', `${demo} --short --runs 4 --seed 2`),
      command('demo with cold starts', `${demo} --short --seed 1 --faults power-cut,shutdown`),
      ...filesOf('full').filter(({ name }) => !computing.test(name)),
      command('checkout with 30 kills', 'build-dev/test/examples/checkout.test.js 30'),
      command('a service with 30 faults', 'build-dev/test/process/service.test.js 30'),
      command(
        'a rolling upgrade from 0.4.0',
        'build-dev/test/process/former-service.test.js 0.4.0',
      ),
      command('1,000 viewers over HTTP', 'build-dev/test/process/viewers.test.js 1'),
      command('Firefox behind nginx', 'build-dev/test/examples/nginx.test.js firefox'),
      ...withNewerNats,
      ...quickOnEachNode,
      command('C++ without Node.js', 'scripts/ci-native.js plain'),
      command('ThreadSanitizer', 'scripts/ci-native.js thread'),
      command('fuzzers', 'scripts/fuzz.js --seconds 2'),
      ...filesOf('full').filter(({ name }) => computing.test(name)),
      command('live queries with 30 seeds', 'build-dev/test/service/live-queries.test.js 30'),
    ],
    background: [
      command('seeds 61 to 1,000', `${sim} --seed 61 --seeds 940`),
      command('canaries', `${sim} --canaries`),
      command('storage seeds 9 to 500', `${sim} --storage --seed 9 --seeds 492`),
      command('deployment seeds 9 to 500', `${sim} --deploy --seed 9 --seeds 492`),
      command('seeds 11 to 300 with hidden input', `${sim} --hidden --seed 11 --seeds 290`),
      command('seeds 11 to 300 with strict queries', `${sim} --reads --seed 11 --seeds 290`),
      command('seeds 11 to 300 with tables', `${sim} --tables --seed 11 --seeds 290`),
      command('seeds 7 to 300 with changes of tables', `${sim} --changes --seed 7 --seeds 294`),
      command('seeds 9 to 500 with damaged disks', `${sim} --disks --seed 9 --seeds 492`),
      command('clang-tidy at full depth', 'scripts/clang-tidy.js --deep'),
    ].map((job) => simulatingOnLts(job, '/opt/hotpair-node26/bin/node')),
  },
}

/**
 * The test files whose paths start with one of `paths`, whichever suite they are in.
 *
 * @param {readonly string[]} paths For example `core/` or `test/core/step.test.ts`.
 * @returns {Suite}
 */
export function selection(paths) {
  const jobs = paths.flatMap((path) => {
    const prefix = path.replace(/^(\.\/)?(build-dev\/)?test\/|(?<=\.)ts$/g, '')
    const found = files.filter(({ name }) => name.startsWith(prefix))
    if (found.length === 0) throw new Error(`no test file starts with test/${prefix}`)
    return found
  })
  const needsIdleMachine = jobs.some((job) => suiteOf(job) === 'full')
  return { jobs: [...new Set(jobs)], concurrency: needsIdleMachine ? 1 : concurrency }
}
