import { join } from 'node:path'
import { root } from './command.js'
import { listTestFiles } from './test-files.js'

/** @import { TestFile } from './test-files.js' */

/**
 * @typedef {object} Job One Node.js process.
 * @property {string} name
 * @property {readonly string[]} args
 * @property {string} [node] The executable, if not that of this process.
 * @property {NodeJS.ProcessEnv} [env]
 * @property {boolean} [hasLowPriority]
 * @property {boolean} [needsSummary] It fails unless it prints how many tests it ran.
 *
 * @typedef {object} Suite
 * @property {readonly Job[]} jobs
 * @property {boolean} [isSerial] One job runs at a time, and one of the background.
 * @property {readonly Job[]} [background] Run on the processor time that `jobs` leave.
 * @property {readonly Job[]} [after] Run once all jobs have ended.
 * @property {boolean} [failsOnSkip]
 */

/** A larger folder is divided among processes, so that none is left running alone at the end. */
const maxFilesPerProcess = 40
/** Tests whose coverage counts. Collecting it slows a test down, so the others run without. */
const covering = /^(core|wire)\//
export const coverageFolder = join(root, '.cache/coverage')
const withCoverage = {
  NODE_V8_COVERAGE: coverageFolder,
  NODE_OPTIONS: '--conditions=hotpair-modules',
  HOTPAIR_PREBUILD: root,
}
/** Saves 0.1 s a process, but makes coverage imprecise. */
const withCompileCache = { NODE_COMPILE_CACHE: join(root, '.cache/compiled') }
/** With extra certificates, Node.js parses its whole trust store at each start: 0.1 s a process. */
const offline = { NODE_EXTRA_CA_CERTS: undefined }
const withoutAsyncHooks = ['--require', './scripts/no-async-hooks.cjs']
const simulations = /^(sim\/|compat\/differential\/simulated)/
const needsRegistry = /^package\//

/** @type {(name: string, commandLine: string) => Job} */
const command = (name, commandLine) => ({ name, args: commandLine.split(/\s+/) })

const files = listTestFiles()

/** @type {(suite: string) => TestFile[]} */
const filesOf = (suite) => files.filter((file) => file.suite === suite)

/** @type {(file: TestFile) => string} */
const pathOf = ({ name }) => `build-dev/test/${name}`

/** @type {(file: TestFile) => Job} */
const jobOf = (file) => ({
  name: file.name,
  args: [...(simulations.test(file.name) ? withoutAsyncHooks : []), pathOf(file)],
  env: needsRegistry.test(file.name) ? {} : offline,
  needsSummary: true,
})

/**
 * The files of one top-level folder share a process. The largest groups start first.
 *
 * @param {readonly TestFile[]} chosen
 * @returns {Job[]}
 */
function sharingProcesses(chosen) {
  const sharing = chosen.filter((file) => !file.isAlone)
  const folders = new Set(sharing.map(({ name }) => name.split('/')[0]))
  const groups = [...folders].flatMap((folder) => {
    const all = sharing.filter(({ name }) => name.split('/')[0] === folder)
    const length = Math.ceil(all.length / maxFilesPerProcess)
    return Array.from({ length }, (_, part) => {
      const paths = all.filter((_, at) => at % length === part).map(pathOf)
      const args = [...withoutAsyncHooks, 'scripts/test-group.js', ...paths]
      const name = length > 1 ? `${folder}/* (${part + 1})` : `${folder}/*`
      return { name, args, env: offline, needsSummary: true }
    })
  })
  const single = chosen.filter((file) => file.isAlone)
  return [
    ...groups.sort((a, b) => b.args.length - a.args.length),
    ...single.sort((a, b) => Number(a.isTimed) - Number(b.isTimed)).map(jobOf),
  ]
}

/**
 * docs/TESTING.md explains why simulations need this flag.
 *
 * @param {Job} job
 * @returns {Job}
 */
function withoutFastCalls(job) {
  if (!/^sim\/|\bseeds \d/.test(job.name)) return job
  return { ...job, args: ['--no-turbo-fast-api-calls', ...job.args] }
}

/** `.ci/install-tools full` puts the server there. */
const newerNats = { HOTPAIR_TEST_NATS: '/opt/hotpair-nats/usr/sbin' }
const withNewerNats = files
  .filter(({ name }) => /^connectors\/nats-(connection|input|output)/.test(name))
  .map((file) => ({ ...jobOf(file), name: `${file.name} with a newer server`, env: newerNats }))

/** The previous LTS, and the oldest supported version. */
const quickOnOlderNodes = ['24', '20'].map((major) => {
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

const differential = 'build-dev/test/compat/differential'

const integration = {
  jobs: sharingProcesses(filesOf('integration').filter((file) => !file.isComputing)),
  background: [
    ...sharingProcesses(filesOf('integration').filter((file) => file.isComputing)),
    command('seeds 21 to 60', `${sim} --seed 21 --seeds 40`),
  ].map(withoutFastCalls),
}

/** @type {Readonly<Record<string, Suite>>} */
export const suites = {
  lint: { jobs: filesOf('lint').map(jobOf) },
  quick: {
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
  integration,
  // What `.ci/run` runs in its place, so that the compilers use the time in which tests wait.
  ci: {
    ...integration,
    background: [
      ...integration.background,
      command('clang-tidy', 'scripts/clang-tidy.js'),
      command('build for AddressSanitizer', 'scripts/ci-native.js address --build'),
    ],
  },
  full: {
    isSerial: true,
    failsOnSkip: true,
    // Real processes come first, because their results vary.
    jobs: [
      command('benchmarks', 'build-dev/benchmarks/main.js all --quick --json'),
      command('demo', `${demo} --seed 1`),
      command('short demos', `${demo} --short --runs 4 --seed 2`),
      command('demo with cold starts', `${demo} --short --seed 1 --faults power-cut,shutdown`),
      ...filesOf('full')
        .filter((file) => !file.isComputing)
        .map(jobOf),
      command('checkout with 30 kills', 'build-dev/test/examples/checkout.test.js 30'),
      command('a service with 30 faults', 'build-dev/test/process/service.test.js 30'),
      ...['0.4.0', '0.5.0'].map((release) =>
        command(
          `a rolling upgrade from ${release}`,
          `build-dev/test/process/former-service.test.js ${release}`,
        ),
      ),
      command('tables beside 0.5.0', 'build-dev/test/process/former-tables.test.js 0.5.0'),
      command(
        'crashes and exports beside 0.5.0',
        'build-dev/test/process/former-changes.test.js all',
      ),
      command('200 generated programs', `${differential}/simulated.test.js 200`),
      command('50 generated stores', `${differential}/stored.test.js 25`),
      command('recovery from MinIO', 'build-dev/test/archive/procedures.test.js minio'),
      command('1,000 viewers over HTTP', 'build-dev/test/process/viewers.test.js 1'),
      command('Firefox behind nginx', 'build-dev/test/examples/nginx.test.js firefox'),
      ...withNewerNats,
      { ...command('quick suite', 'scripts/test.js'), needsSummary: true },
      ...quickOnOlderNodes,
      command('C++ without Node.js', 'scripts/ci-native.js plain'),
      command('AddressSanitizer', 'scripts/ci-native.js address'),
      command('ThreadSanitizer', 'scripts/ci-native.js thread'),
      command('fuzzers', 'scripts/fuzz.js --seconds 2'),
      ...filesOf('full')
        .filter((file) => file.isComputing)
        .map(jobOf),
      command('live queries with 30 seeds', 'build-dev/test/service/live-queries.test.js 30'),
    ],
    background: [
      command('seeds 61 to 1,000', `${sim} --seed 61 --seeds 940`),
      command('canaries', `${sim} --canaries`),
      command('storage seeds 5 to 500', `${sim} --storage --seed 5 --seeds 496`),
      command('deployment seeds 5 to 500', `${sim} --deploy --seed 5 --seeds 496`),
      command('seeds 5 to 300 with hidden input', `${sim} --hidden --seed 5 --seeds 296`),
      command('seeds 11 to 300 with strict queries', `${sim} --reads --seed 11 --seeds 290`),
      command('seeds 11 to 300 with tables', `${sim} --tables --seed 11 --seeds 290`),
      command('seeds 7 to 300 with changes of tables', `${sim} --changes --seed 7 --seeds 294`),
      command('seeds 9 to 500 with damaged disks', `${sim} --disks --seed 9 --seeds 492`),
      command('seeds 4 to 200 with an archive', `${sim} --archive --seed 4 --seeds 197`),
      command('seeds 4 to 200 with two copies', `${sim} --copies --seed 4 --seeds 197`),
      command('clang-tidy at full depth', 'scripts/clang-tidy.js --deep'),
    ].map(withoutFastCalls),
  },
}

/**
 * The test files whose paths start with one of `paths`, whichever suite they are in.
 *
 * @param {readonly string[]} paths For example `core/` or `test/core/step.test.ts`.
 * @returns {Suite}
 */
export function selection(paths) {
  const chosen = paths.flatMap((path) => {
    const prefix = path.replace(/^(\.\/)?(build-dev\/)?test\/|(?<=\.)ts$/g, '')
    const found = files.filter(({ name }) => name.startsWith(prefix))
    if (found.length === 0) throw new Error(`no test file starts with test/${prefix}`)
    return found
  })
  return {
    jobs: [...new Set(chosen)].map(jobOf),
    isSerial: chosen.some(({ suite }) => suite === 'full'),
  }
}
