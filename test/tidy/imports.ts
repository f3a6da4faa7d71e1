/**
 * Which folder may import which, for TypeScript and C++; import cycles; and unused files.
 *
 * The table is the architecture: describe a new dependency in docs/ARCHITECTURE.md before you add
 * it here. Every folder of lib/ may import itself, `api` and `util`.
 */
import { dirname, join } from 'node:path/posix'
import { isNative, lineAt, type Offence, type Rule, type Source } from './source.js'

interface Allowed {
  /** Folders or files of lib/ whose values may be imported. */
  readonly values?: readonly string[]
  /** Folders or files of lib/ of which only types may be imported. */
  readonly types?: readonly string[]
  readonly packages?: RegExp
  /** Single functions of other packages, which do nothing outside. */
  readonly functions?: readonly string[]
  /** Files of `util` that may not be imported. */
  readonly excluded?: readonly string[]
}

const anyOfNode = /^node:/
const outsideOfNode =
  'net|tls|dgram|dns|https?|http2|fs|child_process|worker_threads|timers|perf_hooks'
const harmlessOfNode = new RegExp(`^node:(?!(?:${outsideOfNode})(?:/|$))`)

/** What the server's folders may import from outside it. */
const inServer = (...folders: string[]): Allowed => ({
  values: ['wire', ...folders],
  types: ['core', 'ports'],
  packages: harmlessOfNode,
  functions: ['markAsUntransferable'],
})

const policy = 'server/verification/policy'

/** What each folder of lib/ may import besides itself. The longest matching path applies. */
const table: Readonly<Record<string, Allowed>> = {
  api: { packages: /^node:(crypto|stream)$/ },
  util: { packages: /^node:(crypto|net)$/ },
  core: {},
  health: { values: ['core'] },
  receiver: {},
  wire: { types: ['core'] },
  ports: { types: ['core', 'wire'] },
  config: {
    values: ['server/input/standby-buffer'],
    packages: /^(jsonc-parser|node:(crypto|fs|net|path|tls|url))$/,
  },
  runtime: {
    values: ['core'],
    types: ['ports'],
    packages: /^node:(async_hooks|diagnostics_channel)$/,
  },
  // The determinism guard replaces exports of `crypto`, `module` and `timers`.
  globals: {
    values: ['runtime/async-context', 'runtime/clock'],
    packages: /^node:(async_hooks|crypto|module|timers)$/,
  },
  server: inServer('health/table'),
  'server/input': inServer('server/replication', 'server/replica', 'server/output'),
  'server/replication': {
    ...inServer('server/replica', 'server/output', policy),
    types: ['core', 'ports', 'server/context'],
  },
  // The comparisons take their replica as an argument.
  'server/inspect': {
    ...inServer('server/replica/snapshot'),
    types: ['core', 'ports', 'server'],
  },
  'server/versions': {
    ...inServer('server/output', 'server/replica', policy),
    types: ['ports', 'server/machine'],
  },
  'server/verification': {
    ...inServer('server/inspect', 'server/output', 'server/replica/results', 'server/versions'),
    types: ['core', 'ports', 'server'],
  },
  'server/transfer': {
    ...inServer('server/input/flow-control', 'server/replica', policy),
    types: ['core', 'ports', 'server'],
  },
  'server/replica': {
    ...inServer('server/inspect', 'server/output', 'globals/replicated-globals'),
    types: ['core', 'ports', 'server/machine/state-machine', 'server/transfer/method'],
  },
  'server/machine': {
    ...inServer(
      'server/inspect',
      'server/replica',
      'server/transfer',
      'globals/replicated-globals',
    ),
    types: ['ports', 'server/replication'],
  },
  'server/output': inServer(),
  // The clock retries a read of shared memory that collided with a write.
  native: { values: ['runtime/clock'], types: ['ports'], packages: /^(node-gyp-build|node:.*)$/ },
  // Certificates are reloaded by the code that first read them.
  peer: {
    values: ['wire', 'config/certificate', 'config/credentials', 'config/files'],
    types: ['ports'],
    packages: anyOfNode,
  },
  files: { values: ['native', 'wire'], types: ['core', 'ports'], packages: anyOfNode },
  memory: { values: ['server/inspect/heap-guard'], types: ['ports'], packages: anyOfNode },
  // The last is for the entry point of the compaction process.
  storage: {
    values: ['files', 'globals', 'native', 'runtime', 'server', 'wire', 'service/app-module'],
    types: ['config', 'core', 'memory', 'ports'],
    packages: anyOfNode,
  },
  archive: {
    values: ['files', 'native/load', 'runtime/clock', 'storage', 'wire'],
    types: ['config', 'ports'],
    packages: /^(@aws-sdk\/client-s3|node:.*)$/,
  },
  arbiter: {
    values: ['wire', 'peer', 'files'],
    types: ['config/arbiter', 'ports'],
    packages: anyOfNode,
  },
  unit: { values: ['files', 'native', 'wire'], types: ['core', 'ports'], packages: anyOfNode },
  assembly: {
    values: ['core', 'runtime', 'server', 'storage', 'unit', 'wire/call-mark', 'wire/capabilities'],
    types: ['ports', 'files'],
  },
  // The two modules of native/ load no addon.
  sim: {
    values: [
      'assembly',
      'server',
      'wire',
      'files/permit-store',
      'files/record-store',
      'files/vote-store',
      'unit',
      'native/heartbeat-statistics',
      'native/sent-marks',
    ],
    types: ['core', 'ports', 'runtime', 'native', 'files'],
    packages: harmlessOfNode,
  },
  calls: {
    values: ['config/check', 'runtime/clock', 'wire/packet'],
    packages: /^(@msgpack\/msgpack|node:(buffer|fs|net|util))$/,
  },
  tables: {
    values: ['calls', 'config/check', 'globals/late-errors'],
    types: ['ports'],
    packages: /^node:util$/,
    functions: ['crc32'],
  },
  partitions: {
    values: ['config', 'connectors/nats', 'health', 'operator', 'runtime/clock'],
    packages: anyOfNode,
  },
  // Clients import it, so it may not load the addon.
  'partitions/layout': { values: ['config/addresses', 'config/check'], packages: /^node:net$/ },
  connectors: { values: ['config', 'peer/backoff', 'runtime/clock'] },
  // A connector reaches its member only through `ConnectorHost`.
  'connectors/nats': {
    values: ['config/check', 'connectors', 'runtime/clock', 'wire/broker-input'],
    types: ['ports'],
    packages: /^(@nats-io\/(jetstream|transport-node)|node:(crypto|dns\/promises|events|net|tls))$/,
  },
  'connectors/mqtt': {
    values: ['config/check', 'connectors', 'receiver', 'runtime/clock', 'wire/broker-input'],
    packages: /^(mqtt|node:(crypto|net))$/,
  },
  // Nothing here may load the addon.
  client: {
    values: [
      'calls',
      'partitions/layout',
      'config/addresses',
      'config/check',
      'config/settings-file',
      'config/settings-values',
      'peer/address',
      'peer/backoff',
      'runtime/clock',
    ],
    types: ['ports'],
    packages: /^node:(crypto|net|tls|url)$/,
  },
  // Runs in browsers, so none of these may import anything of Node.js.
  web: { values: ['calls/queueing', 'calls/structure', 'client/options', 'config/check'] },
  service: {
    values: [
      'web/call-tag',
      'web/protocol',
      'web/stream-protocol',
      'web/values',
      'operator/text/cells',
      'peer/certificate-watcher',
      'calls',
      'tables',
      'client',
      'config',
      'files/loaded-scripts',
      'files/module-graph',
      'files/module-resolution',
      'member/client-access',
      'member/member',
      'member/own-address',
      'member/warmup-simulation',
      'native/row-store',
      'runtime/async-context',
      'runtime/clock',
      'globals/late-errors',
      'globals/replicated-globals',
      'globals/stray-rejections',
      'globals/volatile-reads',
      'server/input/flow-control',
      'server/inspect/clone-check',
      'server/replica/application',
      policy,
      'wire/broker-input',
      'wire/limits',
    ],
    types: [
      'server/input/queue',
      'server/reads/reads',
      'ports',
      'server/server',
      'server/switchover',
      'sim/member',
      'wire/upgrade-messages',
    ],
    packages: /^node:(buffer|crypto|diagnostics_channel|fs|https?|net|path|tls|url|util|vm)$/,
  },
  'service/typescript': { values: ['files/module-resolution'], packages: anyOfNode },
  // Both members must compute the same here, so there is no clock, randomness, file or socket.
  'service/replicated': {
    values: [
      'calls/codec',
      'calls/messages',
      'calls/msgpack',
      'calls/structure',
      'config/check',
      'globals/late-errors',
      'server/inspect/clone-check',
      'server/inspect/heap-guard',
      'server/inspect/sliced-digest',
      'server/inspect/state-scan',
      'server/replica/application',
      'service/declarations',
      'tables/table-error',
      'wire/broker-input',
    ],
    types: ['service/definition', 'service/strict', 'ports/rows', 'tables'],
    packages: /^node:util$/,
    functions: ['createHash'],
    excluded: ['util/net', 'util/tokens'],
  },
  'service/table-app': {
    values: [
      'calls',
      'memory/limits',
      'native/row-store',
      'service/replicated',
      'tables',
      'wire/broker-input',
    ],
    types: ['ports', 'service/definition'],
    packages: /^node:(crypto|v8)$/,
  },
  // It loads the built files by their paths.
  jest: { packages: /^node:(fs|path|url)$/ },
  testing: {
    values: [
      'sim',
      'config',
      'server',
      'calls',
      'client',
      'service',
      'globals/determinism-guard',
      'globals/fake-timers',
      'wire/broker-input',
    ],
    types: ['ports'],
    packages: harmlessOfNode,
  },
  dev: {
    values: [
      'config/addresses',
      'runtime/clock',
      'service/http',
      'service/typescript',
      'web/protocol',
      'web/values',
    ],
    types: ['ports'],
    packages: anyOfNode,
  },
  // Nothing here may load the addon.
  'dev/worker': {
    values: [
      'calls',
      'client',
      'config',
      'dev/origins',
      'dev/state-folder',
      'operator/http/rows',
      'files/module-graph',
      'files/module-resolution',
      'globals',
      'runtime',
      'server',
      'service',
      'sim',
      'storage/player',
      'tables',
      'testing',
      'wire/broker-input',
    ],
    types: ['core', 'dev', 'ports'],
    packages: anyOfNode,
  },
  replay: {
    values: [
      'calls/codec',
      'calls/messages',
      'service/app',
      'service/table-app/host',
      'service/table-app/offline',
      'tables/catalog',
      'tables/keys',
      'tables/records',
      'tables/rows',
      'tables/status',
      'service/app-module',
      'service/definition',
      'runtime/clock',
      'globals/determinism-guard',
      'native',
      'server',
      'files',
      'storage',
      'wire',
    ],
    types: ['ports', 'service/replicated/machine'],
    packages:
      /^node:(buffer|child_process|fs|fs\/promises|inspector|net|os|path|stream|url|util|v8|worker_threads)$/,
  },
  // `cli/main` is started as the unit process; the warm-up runs `sim`.
  member: {
    values: [
      'memory',
      'arbiter',
      'archive/system',
      'assembly',
      'cli/main',
      'config',
      'core',
      'globals',
      'health',
      'native',
      'peer',
      'storage',
      'runtime',
      'server',
      'sim',
      'files',
      'unit',
      'wire',
    ],
    types: ['ports'],
    packages: anyOfNode,
  },
  operator: {
    values: ['memory/limits', 'config', 'health', 'runtime/clock', 'files/own-folder'],
    types: ['ports'],
    packages: /./,
  },
  cli: {
    values: [
      'arbiter',
      'archive',
      'calls/messages',
      'client',
      'config',
      'dev',
      'health',
      'member',
      'connectors',
      'native',
      'operator',
      'partitions',
      'peer/certificate-watcher',
      'replay',
      'runtime',
      'service',
      'files',
      'storage',
      'unit',
      'web',
    ],
    types: ['ports'],
    packages: /./,
  },
}
const forEverybody = ['api', 'util']

/** The row of the table for a file of lib/. */
function partOf(path: string): string {
  const [, top = '', below] = path.replace(/\.ts$/, '').split('/')
  return `${top}/${below}` in table ? `${top}/${below}` : top
}

interface Import {
  readonly line: number
  readonly name: string
  /** As they stand in the statement. */
  readonly names: readonly string[]
  readonly isTypeOnly: boolean
  /** A file to run as another process or thread. */
  readonly isProgram: boolean
}

const importForms = new RegExp(
  [
    String.raw`\b(?:import|export)\s+(type\s)?\s*(?:([^'";]*?)\sfrom\s+)?['"]([^'"\n]+)['"]`,
    String.raw`\b(?:import|require)\(\s*['"]([^'"\n]+)['"]`,
    String.raw`\bnew URL\(\s*['"]([^'"\n]+\.[jt]s)['"]`,
  ].join('|'),
  'g',
)

/** Every import of a script; a path handed to `new URL` counts, for it names a file to run. */
export function importsOf(source: Source): readonly Import[] {
  return [...source.uncommented.matchAll(importForms)].map((found) => {
    const names = (found[2] ?? '')
      .replace(/[{}]/g, '')
      .split(',')
      .map((name) => name.trim())
      .filter((name) => name !== '')
    const areAllTypes = names.length > 0 && names.every((name) => /^type\s/.test(name))
    return {
      line: lineAt(source.text, found.index),
      name: found[3] ?? found[4] ?? found[5] ?? '',
      names,
      isTypeOnly: found[1] !== undefined || areAllTypes,
      isProgram: found[5] !== undefined,
    }
  })
}

/** The path below lib/ without its ending, or undefined for a package. */
function targetInLib(source: Source, name: string): string | undefined {
  if (!name.startsWith('.')) return undefined
  return join(dirname(source.path), name)
    .replace(/^lib\//, '')
    .replace(/\.[jt]s$/, '')
}

function covers(list: readonly string[] | undefined, target: string): boolean {
  return list?.some((entry) => target === entry || target.startsWith(`${entry}/`)) ?? false
}

function judge(source: Source, part: string, found: Import): string | undefined {
  const isInBrowser = /^lib\/operator\/(page|text)\//.test(source.path)
  if (isInBrowser && !found.isTypeOnly && !/^\.(\.\/text)?\/[^/]+$/.test(found.name)) {
    return `a browser does not find '${found.name}'; import only page/, text/ and types`
  }
  const allowed = table[part]
  if (!allowed) {
    return `the table in test/tidy/imports.ts has no row for lib/${part}; add one with the reason`
  }
  const target = targetInLib(source, found.name)
  if (target === undefined) {
    if (allowed.packages?.test(found.name)) return undefined
    const { names } = found
    if (names.length > 0 && names.every((name) => allowed.functions?.includes(name))) {
      return undefined
    }
    return `lib/${part} may not import '${found.name}'; take what it gives through a port instead`
  }
  const isFree = covers([part, ...forEverybody], target) || covers(allowed.values, target)
  if (isFree && !covers(allowed.excluded, target)) return undefined
  const isTypeFree = covers(allowed.types, target)
  if (isTypeFree && found.isTypeOnly) return undefined
  if (isTypeFree) return `lib/${part} may import only types of '${target}'; write 'import type'`
  return `lib/${part} may not import '${target}'; move the arrow or go through a port`
}

export const importTable: Rule = {
  name: 'a folder of lib/ imports only what the table allows',
  refuses: [
    { 'lib/core/step.ts': "import { readFileSync } from 'node:fs'" },
    { 'lib/core/step.ts': "import type { Packet } from '../wire/packet.js'" },
    { 'lib/wire/presence.ts': "import { step } from '../core/step.js'" },
    { 'lib/server/primary.ts': "import { connect } from 'node:net'" },
    {
      'lib/server/output/delivery.ts':
        "import { markAsUntransferable, Worker } from 'node:worker_threads'",
    },
    { 'lib/server/output/delivery.ts': "import * as threads from 'node:worker_threads'" },
    { 'lib/server/output/delivery.ts': "import 'node:worker_threads'" },
    { 'lib/server/primary.ts': "import type { Storage } from '../storage/storage.js'" },
    { 'lib/partitions/runner.ts': "import { print } from '../cli/output.js'" },
    { 'lib/peer/link.ts': "import { step } from '../core/step.js'" },
    ...['../gateway/relay.js', '../../runtime/clock.js', '../../util/net.js', 'node:crypto'].map(
      (name) => ({ 'lib/service/replicated/tables.ts': `import { a } from '${name}'` }),
    ),
    { 'lib/somewhere/new.ts': "import { epochOf } from '../util/branded.js'" },
    { 'lib/runtime/runtime.ts': "const link = await import('../peer/link.js')" },
    { 'lib/receiver/index.ts': "import type { Host } from '../member/host.js'" },
    { 'lib/server/output/ledger.ts': "import type { Replica } from '../replica/replica.js'" },
    { 'lib/server/input/queue.ts': "import type { Primary } from '../primary.js'" },
    { 'lib/operator/page/main.ts': "import { peerOf } from '#lib/util/branded.js'" },
    { 'lib/runtime/runtime.ts': "new Worker(new URL('../cli/main.js', import.meta.url))" },
  ],
  accepts: [
    {
      'lib/core/step.ts':
        "import { epochOf } from '../util/branded.js'\nimport { a } from './state.js'",
    },
    { 'lib/wire/presence.ts': "import { type Presence } from '../core/state.js'" },
    {
      'lib/server/primary.ts': "// import { connect } from 'node:net'\nimport '../wire/packet.js'",
    },
    {
      'lib/server/output/delivery.ts': "import { markAsUntransferable } from 'node:worker_threads'",
    },
    {
      'lib/operator/page/main.ts':
        "import type { Role } from '#lib/api/events.js'\nimport './a.js'",
    },
    { 'lib/native/load.ts': "const root = new URL('../..', import.meta.url)" },
    { 'lib/index.ts': "import { step } from './core/step.js'\nimport 'node:net'" },
  ],
  check: (sources) =>
    sources
      .filter(({ path }) => path.startsWith('lib/') && path !== 'lib/index.ts')
      .flatMap((source) =>
        importsOf(source).flatMap((found): Offence[] => {
          const says = judge(source, partOf(source.path), found)
          return says === undefined ? [] : [{ path: source.path, line: found.line, says }]
        }),
      ),
}

export const noCycles: Rule = {
  name: 'lib/ has no import cycle, type imports included',
  refuses: [
    { 'lib/core/a.ts': "import './b.js'", 'lib/core/b.ts': "import type { A } from './a.js'" },
    {
      'lib/a/a.ts': "import '../b/b.js'",
      'lib/b/b.ts': "import './c.js'",
      'lib/b/c.ts': "import '../a/a.js'",
    },
  ],
  accepts: [
    {
      'lib/a.ts': "import './b.js'\nimport './c.js'",
      'lib/b.ts': "import './c.js'",
      'lib/c.ts': '',
    },
    { 'lib/a.ts': "import './b.js'", 'lib/b.ts': "fork(new URL('./a.js', import.meta.url))" },
  ],
  check: (sources) => {
    const byPath = new Map(sources.map((source) => [source.path, source]))
    const done = new Set<string>()
    const visit = (source: Source, trail: readonly string[]): Offence[] => {
      if (done.has(source.path)) return []
      const chain = [...trail, source.path]
      const offences = importsOf(source).flatMap(({ name, line, isProgram }) => {
        const target = byPath.get(`lib/${targetInLib(source, name)}.ts`)
        if (target === undefined || isProgram) return []
        if (!chain.includes(target.path)) return visit(target, chain)
        const cycle = [...chain.slice(chain.indexOf(target.path)), target.path].join(' -> ')
        return [{ path: source.path, line, says: `import cycle ${cycle}; move what both need` }]
      })
      done.add(source.path)
      return offences
    }
    return sources.filter(({ path }) => path.startsWith('lib/')).flatMap((each) => visit(each, []))
  },
}

/** The folders of native/ that include only base/, and so none of each other. */
const nativeParts = [
  'datalink',
  'disk',
  'heartbeat',
  'ipc',
  'outbox',
  'snapshot',
  'tables',
  'vigil',
]
const nativeLibrary = ['unit', ...nativeParts, 'base']

/** Which folders a folder of native/ may include. */
const includes: Readonly<Record<string, readonly string[]>> = {
  base: ['base'],
  ...Object.fromEntries(nativeParts.map((part) => [part, [part, 'base']])),
  // Joins the parts for a process apart; each of them stays ignorant of the others.
  unit: ['unit', 'heartbeat', 'ipc', 'vigil', 'base'],
  addon: ['addon', ...nativeLibrary],
  test: ['test', ...nativeLibrary],
  fuzz: ['fuzz', 'test', ...nativeLibrary],
}

export const includeTable: Rule = {
  name: 'a folder of native/ includes only what lies below it',
  refuses: [
    { 'native/outbox/ring.cpp': '#include "heartbeat/gate.hpp"' },
    { 'native/base/clock.hpp': '#include "addon/addon.hpp"' },
    { 'native/test/ring_test.cpp': '#include "addon/addon.hpp"' },
    { 'native/other/a.hpp': '#include "base/result.hpp"' },
  ],
  accepts: [
    { 'native/addon/addon.cpp': '#include "heartbeat/gate.hpp"\n#include <vector>' },
    { 'native/outbox/ring.cpp': '#include "outbox/ring.hpp"\n#include "base/result.hpp"' },
  ],
  check: (sources) =>
    sources
      .filter(({ path }) => path.startsWith('native/') && isNative(path))
      .flatMap((source) => {
        const part = source.path.split('/')[1] ?? ''
        return [...source.uncommented.matchAll(/#include "([^"/]+)\/[^"]+"/g)]
          .filter((found) => !includes[part]?.includes(found[1] ?? ''))
          .map((found) => ({
            path: source.path,
            line: lineAt(source.text, found.index),
            says: `native/${part} may not include native/${found[1]}; hand in what it needs`,
          }))
      }),
}

/** Files that are run or published by name; package.json names the others. */
const entries = /^lib\/(index|cli\/main|(dev|operator)\/page\/main)\.ts$/

export const deadFiles: Rule = {
  name: 'every file of lib/ and every header of native/ is used by another',
  refuses: [
    { 'lib/index.ts': '', 'lib/core/old.ts': '' },
    { 'native/base/old.hpp': '', 'native/base/clock.cpp': '#include "base/clock.hpp"' },
  ],
  accepts: [
    { 'lib/index.ts': "export { a } from './core/a.js'", 'lib/core/a.ts': '' },
    {
      'lib/index.ts': '',
      'package.json': '"./testing": "./dist/testing.js"',
      'lib/testing.ts': '',
    },
    { 'native/base/a.hpp': '', 'native/base/a.cpp': '#include "base/a.hpp"' },
    { 'native/test/a.hpp': '', 'native/test/a_test.cpp': '#include "a.hpp"' },
  ],
  check: (sources) => {
    const used = new Set<string>()
    for (const source of sources.filter(({ path }) => path.startsWith('lib/'))) {
      for (const { name } of importsOf(source)) {
        if (name.startsWith('.')) used.add(join(dirname(source.path), name).replace(/\.js$/, '.ts'))
      }
    }
    for (const source of sources.filter(({ path }) => isNative(path))) {
      for (const found of source.uncommented.matchAll(/#include "([^"]+)"/g)) {
        const name = found[1] ?? ''
        used.add(name.includes('/') ? `native/${name}` : join(dirname(source.path), name))
      }
    }
    const manifest = sources.find(({ path }) => path === 'package.json')?.text ?? ''
    for (const found of manifest.matchAll(/"\.\/dist\/([^"*]+)\.js"/g))
      used.add(`lib/${found[1]}.ts`)
    return sources
      .filter(({ path }) => /^lib\/.*\.ts$|^native\/.*\.hpp$/.test(path))
      .filter(({ path }) => !used.has(path) && !entries.test(path))
      .map(({ path }) => ({
        path,
        line: 1,
        says: 'nothing imports this file; use it or delete it',
      }))
  },
}
