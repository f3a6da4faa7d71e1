/** `hotpair init`: creates the files for a new pair. It never overwrites a file. */

import { randomBytes } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { ConfigError, reasonOf } from '../../api/errors.js'
import { isLoopback, parseMembers } from '../../config/addresses.js'
import { checkString } from '../../config/check.js'
import { parseLayout } from '../../partitions/layout.js'
import { type MemberId, peerOf } from '../../util/branded.js'
import { type Address, formatAddress } from '../../util/net.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import { print, printError, printJson } from '../output.js'

const usage = `usage: hotpair init PAIR [ADDRESS ADDRESS] [--one-file] [--folder PATH] [--json]
       hotpair init NAME --partitions N [--folder PATH] [--json]

Create the files for a new pair named PAIR: the settings a.jsonc and b.jsonc, a \`secret\` and a
\`token\` that only you can read, and a sample service, counter.mjs. No file is overwritten.

The addresses are the host:port of members a and b (default: 127.0.0.1:7400 and 127.0.0.1:7402).

options:
  --one-file      Write pair.jsonc, for both members, instead of a.jsonc and b.jsonc
  --partitions N  Write partitions.jsonc instead: N pairs on three hosts, all on this machine
  --folder PATH   Where to write the files, which must have the same path on all hosts. Created
                  if its parent exists (default: the current folder)
  --json          Print one line of JSON: { "written" }

example:
  hotpair init booking 10.0.0.1:7400 10.0.0.2:7400 --folder /etc/booking

exit codes:
  0  the files were created
  1  a file already exists or cannot be written
  2  invalid arguments`

/** 256 bits, written as base64url so that no editor alters them. */
const secretBytes = 32

/** A project's commands are on the path only while its package manager runs them. */
const hotpair = launcherOf(process.env)

function launcherOf(env: NodeJS.ProcessEnv): string {
  const [manager] = (env['npm_config_user_agent'] ?? '').split('/')
  if (manager === 'yarn') return 'yarn hotpair'
  if (manager === 'pnpm') return 'pnpm exec hotpair'
  return env['npm_command'] === 'exec' ? 'npx hotpair' : 'hotpair'
}

interface NewPair {
  readonly pair: string
  readonly members: Readonly<Record<MemberId, Address>>
  /** The absolute path of the folder with the secret and token, on both hosts. */
  readonly folder: string
}

interface Plan {
  /** The content of the settings files, by name. */
  readonly settings: Readonly<Record<string, string>>
  /** The arguments are the paths of the module and those files, quoted for a shell. */
  nextSteps(app: string, configs: readonly string[]): readonly string[]
}

export function initCommand(args: readonly string[]): void {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  const { plan, folder, isJson } = options
  const random = () => `${randomBytes(secretBytes).toString('base64url')}\n`
  const files = [
    ...Object.entries(plan.settings).map(([name, content]) => ({
      path: join(folder, name),
      content,
      mode: 0o644,
    })),
    { path: join(folder, 'secret'), content: random(), mode: 0o600 },
    { path: join(folder, 'token'), content: random(), mode: 0o600 },
  ]
  const app = join(folder, 'counter.mjs')
  if (!existsSync(app)) files.push({ path: app, content: counterModule, mode: 0o644 })
  const paths = files.map(({ path }) => path)
  try {
    const existing = paths.find(existsSync)
    if (existing !== undefined) throw new Error(`${existing} already exists; nothing was written`)
    if (!existsSync(folder)) mkdirSync(folder)
    for (const { path, content, mode } of files) writeFileSync(path, content, { mode, flag: 'wx' })
  } catch (error) {
    printError(reasonOf(error))
    process.exitCode = 1
    return
  }
  if (isJson) return printJson({ written: paths })
  print(
    ...paths.map((path) => `created ${path}`),
    '',
    'Next steps:',
    ...(process.platform === 'win32'
      ? stepsOnWindows(app)
      : plan.nextSteps(shellQuote(app), paths.map(shellQuote))),
  )
}

function stepsOnWindows(app: string): readonly string[] {
  return [
    `1. Try the service: ${hotpair} dev "${app}"`,
    '2. Members need Linux. To deploy, run hotpair init there, or in WSL.',
  ]
}

function pairPlan(newPair: NewPair): Plan {
  const { folder } = newPair
  return {
    settings: { 'a.jsonc': settingsText(newPair, 'a'), 'b.jsonc': settingsText(newPair, 'b') },
    nextSteps: (app, [a, b]) => [
      `1. Review a.jsonc and b.jsonc. For two hosts, copy ${folder} to the same path on both.`,
      `2. Start a, in a terminal of its own: ${hotpair} run ${app} --config ${a}`,
      `3. Start b, which a new pair waits for: ${hotpair} run ${app} --config ${b}`,
      `4. Check the pair: ${hotpair} status --config ${a}`,
      `5. Call it: ${hotpair} call add '{"amount":5}' --config ${a}`,
      `   or: curl -X POST http://127.0.0.1:${servicePorts(newPair.members, 'a').http}/commands/add`,
      `6. Watch it: ${hotpair} watch added --query count --config ${a}`,
    ],
  }
}

function oneFilePlan(newPair: NewPair): Plan {
  return {
    settings: { 'pair.jsonc': settingsText(newPair) },
    nextSteps: (app, [config]) => [
      `1. Review pair.jsonc. For two hosts, copy ${newPair.folder} to the same path on both.`,
      `2. Start a, in a terminal of its own: ${hotpair} run ${app} --config ${config} --member a`,
      `3. Start b, which a new pair waits for: ${hotpair} run ${app} --config ${config} --member b`,
      `4. Check the pair: ${hotpair} status --config ${config}`,
      `5. Call it: ${hotpair} call add '{"amount":5}' --config ${config}`,
      `6. Watch it: ${hotpair} watch added --query count --config ${config}`,
    ],
  }
}

function partitionsPlan(name: string, partitions: number, folder: string): Plan {
  const hosts = { h1: '127.0.0.11', h2: '127.0.0.12', h3: '127.0.0.13' }
  parseLayout({ name, partitions, hosts })
  const json = JSON.stringify
  const text = `// Every host and client reads this file (node_modules/hotpair/docs/PARTITIONS.md).
{
  "name": ${json(name)},
  // The count can never change.
  "partitions": ${partitions},

  // These addresses are all on this machine. The order decides the placement, so never change it.
  "hosts": { "h1": "${hosts.h1}", "h2": "${hosts.h2}", "h3": "${hosts.h3}" },
  "hostOrder": ["h1", "h2", "h3"],
  "secretFile": ${json(`${folder}/secret`)},

  // Without an arbiter, a network partition can make both members of a pair primary. To use one:
  // "arbiter": { "etcd": { "endpoints": ["http://10.0.0.1:2379"] } },
  "arbiter": "none",
  "storage": { "folder": ${json(`${folder}/data`)}, "sync": "interval" },

  // Members accept clients. For other hosts, add "tls": { "cert": PATH, "key": PATH } and a
  // "tokenFile" that is not the secret.
  "service": {},

  // To take inputs from NATS JetStream and publish outputs there:
  // "nats": { "servers": ["127.0.0.1:4222"] },

  "operator": { "tokenFile": ${json(`${folder}/token`)} }
}
`
  return {
    settings: { 'partitions.jsonc': text },
    nextSteps: (app, [config]) => [
      ...Object.keys(hosts).map(
        (host, at) =>
          `${at + 1}. Start ${host}, in a terminal of its own: ${hotpair} run ${app} --config ${config} --host ${host}`,
      ),
      `4. Check the partitions: ${hotpair} status --config ${config}`,
      `5. Call one: ${hotpair} call add '{"amount":5}' --config ${config} --partition-key alice`,
    ],
  }
}

function shellQuote(path: string): string {
  return /^[\w./@:+-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`
}

function parseOptions(args: readonly string[]) {
  const { values, positionals } = parseFlags(args, {
    folder: { type: 'string', default: '.' },
    partitions: { type: 'string' },
    'one-file': { type: 'boolean', default: false },
  })
  if (values.help) return 'help'
  const [name, a = '127.0.0.1:7400', b = '127.0.0.1:7402', ...others] = positionals
  if (name === undefined) throw new ConfigError('pair', 'missing the name of the pair')
  const common = { folder: resolve(values.folder), isJson: values.json }
  if (values.partitions !== undefined) {
    if (values['one-file'])
      throw new ConfigError('--one-file', 'pass either --one-file or --partitions, not both')
    if (positionals.length > 1)
      throw new ConfigError(
        '--partitions',
        '--partitions takes no addresses; edit "hosts" afterwards',
      )
    const count = integerFlag('--partitions', values.partitions, {
      default: 1,
      min: 1,
      max: 10_000,
    })
    return { ...common, plan: partitionsPlan(name, count, common.folder) }
  }
  if (positionals.length === 2 || others.length > 0) {
    throw new ConfigError('members', 'expected the addresses of both members, or none')
  }
  const { self, peer } = parseMembers({ a, b }, 'a')
  const [[first], [second]] = [self, peer]
  if (first === undefined || second === undefined) throw new ConfigError('members', 'no address')
  const members = { a: first, b: second }
  const newPair: NewPair = {
    pair: checkString('PAIR', name, 1, 64),
    members,
    folder: common.folder,
  }
  return { ...common, plan: values['one-file'] ? oneFilePlan(newPair) : pairPlan(newPair) }
}

/** It imports nothing, because the folder may have no node_modules. */
const counterModule = `// A sample service for hotpair run (node_modules/hotpair/docs/SERVICES.md).
// In a project, defineService() and table() of 'hotpair/service' add types and check the rows.
export const service = {
  // The state: rows by their keys (node_modules/hotpair/docs/TABLES.md).
  tables: { counters: {} },
  // The topics that clients may watch.
  events: { added: {} },
  // A command is synchronous, runs on the primary, and changes nothing if it throws.
  commands: {
    add({ counters }, { amount = 1 } = {}, ctx) {
      if (!Number.isSafeInteger(amount)) throw new Error('amount must be a whole number')
      const count = (counters.get('total') ?? 0) + amount
      counters.set('total', count)
      ctx.publish('added', amount)
      return count
    },
  },
  queries: { count: ({ counters }) => counters.get('total') ?? 0 },
}
`

function settingsHead(pair: string, member: MemberId | undefined): string {
  const name = JSON.stringify(pair)
  if (member === undefined) {
    return `// Both members of the pair ${name}: hotpair run MODULE --config pair.jsonc --member a
// { "a": …, "b": … } gives each member its own value, and { "env": "NAME" } reads a variable.
{
  "pair": ${name},
  // Instead of --member, in a StatefulSet: "member": { "env": "POD_NAME" },`
  }
  return `// Member ${member} of the pair ${name}: hotpair run MODULE --config ${member}.jsonc
// The files of both members must match, except for "member", "storage", "service" and "operator".
{
  "pair": ${name},
  "member": "${member}",`
}

/** The content of `member`'s settings file, or else of one for both members. */
export function settingsText({ pair, members, folder }: NewPair, member?: MemberId): string {
  const { a, b } = members
  const json = JSON.stringify
  const own = (textOf: (id: MemberId) => string) =>
    member ? json(textOf(member)) : `{ "a": ${json(textOf('a'))}, "b": ${json(textOf('b'))} }`
  const operator = (id: MemberId) => formatAddress(operatorAddress(members, id))
  const service = (['listen', 'http'] as const).map(
    (key) => `"${key}": ${own((id) => `127.0.0.1:${servicePorts(members, id)[key]}`)}`,
  )
  return `${settingsHead(pair, member)}

  // The heartbeat address of each member. Replication uses the next port up.
  "members": { "a": ${json(formatAddress(a))}, "b": ${json(formatAddress(b))} },
  "secretFile": ${json(`${folder}/secret`)},

  // Without an arbiter, a network partition can make both members primary. A witness on a third
  // host prevents that (node_modules/hotpair/docs/ARBITERS.md). To use one, replace "none":
  // "arbiter": { "witness": { "address": "10.0.0.3:7500" } },
  "arbiter": "none",

  // The state survives a stop of both members (node_modules/hotpair/docs/STORAGE.md). A crash of
  // both can lose the last 100 ms. For data that must not be lost, use a witness, and replace "sync"
  // with "copies": 2 (node_modules/hotpair/docs/TWO-COPIES.md).
  "storage": { "folder": ${own((id) => `${folder}/data-${id}`)}, "sync": "interval" },

  // A program to run at each role change (node_modules/hotpair/docs/OPERATING.md):
  // "notify": { "command": ["/usr/local/bin/on-role"] },

  // Where a service takes calls: "listen" from hotpair/client, and "http" as JSON. For other
  // hosts, add "tls": { "cert": PATH, "key": PATH } and a "tokenFile" that is not the secret.
  "service": ${member ? `{ ${service.join(', ')} }` : `{\n    ${service.join(',\n    ')}\n  }`},

  // The HTTP endpoint for the status page, 'hotpair status', load balancers and Prometheus.
  "operator": {
    "listen": ${own(operator)},
    "tokenFile": ${json(`${folder}/token`)},
    "peer": ${own((id) => `http://${operator(peerOf(id))}`)}
  }
}
`
}

/** The first port from 7480 that no member uses. On a shared host, b takes the next such port. */
function operatorAddress(members: NewPair['members'], member: MemberId): Address {
  const isOneHost =
    members.a.host === members.b.host ||
    Object.values(members).every(({ host }) => isLoopback(host))
  const taken = Object.values(members).flatMap(({ port }) => [port, port + 1])
  // The members use four ports, so two of these six are free.
  const [first = 0, next = 0] = [7480, 7481, 7482, 7483, 7484, 7485].filter(
    (port) => !taken.includes(port),
  )
  return { host: members[member].host, port: isOneHost && member === 'b' ? next : first }
}

/** Ports from 100 above member a's, so that pairs which share a host get different ones. */
function servicePorts(members: NewPair['members'], member: MemberId) {
  const taken = (['a', 'b'] as const).flatMap((id) => {
    return [members[id].port, members[id].port + 1, operatorAddress(members, id).port]
  })
  const from = members.a.port + (members.a.port < 65_000 ? 100 : -100)
  const candidates = Array.from({ length: 10 }, (_, index) => from + index)
  const free = candidates.filter((port) => !taken.includes(port))
  const index = member === 'a' ? 0 : 1
  return { listen: free[index], http: free[index + 2] }
}
