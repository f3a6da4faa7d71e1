#!/usr/bin/env node
/**
 * `hotpair`: what an operator calls. It finds the command and hands it the rest of the line.
 *
 * Exit codes of all commands: 0 it is done, 1 the system refuses (of a replay: it differs), 2 the
 * call is wrong and nothing was begun, 3 no member answers.
 */

import { nearest, refuse } from './args.js'

type Command = (args: readonly string[]) => Promise<void> | void

/**
 * Each with what it does; in the order in which an operator needs them. Only the one that is called
 * is loaded: the unit of a member is one of them, and shall be small and there at once.
 */
const commands: Readonly<Record<string, readonly [load: () => Promise<Command>, does: string]>> = {
  status: [
    async () => (await import('./commands/status.js')).statusCommand,
    'shows both members: who rules, and whether the other one could',
  ],
  events: [
    async () => (await import('./commands/events.js')).eventsCommand,
    'shows what has happened, and what happens',
  ],
  switchover: [
    async () => (await import('./commands/switchover.js')).switchoverCommand,
    'has the other member rule',
  ],
  drill: [
    async () => (await import('./commands/drill.js')).drillCommand,
    'rehearses: the rule goes to the other member and back',
  ],
  doctor: [
    async () => (await import('./commands/doctor.js')).doctorCommand,
    'measures both hosts, and says which beat settings they bear',
  ],
  init: [
    async () => (await import('./commands/init.js')).initCommand,
    'writes the settings of a new pair',
  ],
  check: [
    async () => (await import('./commands/check.js')).checkCommand,
    'finds what is wrong in the settings of a pair',
  ],
  run: [
    async () => (await import('./commands/run.js')).runCommand,
    'runs a member with your application',
  ],
  record: [
    async () => (await import('./commands/record.js')).recordCommand,
    'shows what the arbiter keeps for a pair',
  ],
  replay: [
    async () => (await import('./commands/replay.js')).replayCommand,
    "goes through a member's journal, and finds what is not deterministic",
  ],
  unit: [
    async () => (await import('./commands/unit.js')).unitCommand,
    'runs the unit of a member as a process of its own',
  ],
  witness: [
    async () => (await import('./commands/witness.js')).witnessCommand,
    'keeps the records of pairs, as their arbiter',
  ],
  rebuild: [
    async () => (await import('./commands/rebuild.js')).rebuildCommand,
    'compiles the native addon for this machine',
  ],
}

const usage = `usage: hotpair COMMAND [OPTION...]

${Object.entries(commands)
  .map(([name, [, does]]) => `  hotpair ${name.padEnd(10)} ${does}`)
  .join('\n')}
  hotpair --help     says this; hotpair COMMAND --help says more
  hotpair --version  says the version of the package

exit codes: 0 done, 1 the system refuses or a replay differs, 2 the call is wrong, 3 no member
answers`

const [name, ...rest] = process.argv.slice(2)
const names = Object.keys(commands)
const command = names.includes(name ?? '') ? commands[name ?? ''] : undefined
if (command !== undefined) await (await command[0]())(rest)
else if (name === '--help' || name === '-h') console.log(usage)
else if (name === '--version') console.log((await import('../operator/version.js')).packageVersion)
else if (name === undefined) refuse('a command is missing', usage)
else {
  const meant = nearest(name, names)
  const hint = meant === undefined ? `there are ${names.join(', ')}` : `did you mean ${meant}?`
  refuse(`'${name}' is no command of hotpair; ${hint}`, usage)
}
