#!/usr/bin/env node
/** The `hotpair` executable: loads the named command and passes it the remaining arguments. */

import { closestMatch, exitWithUsage } from './args.js'
import { handleSignals } from './signals.js'

interface Command {
  readonly summary: string
  readonly load: () => Promise<(args: readonly string[]) => Promise<void> | void>
}

/**
 * In the order of the help. Commands are loaded lazily because `unit` is one of them, and a unit
 * process must start fast and stay small.
 */
const commands: Readonly<Record<string, Command>> = {
  dev: {
    summary: 'Run a service for development, with reloading and a page',
    load: async () => (await import('./commands/dev.js')).devCommand,
  },
  status: {
    summary: 'Show the primary and whether the standby can take over',
    load: async () => (await import('./commands/status.js')).statusCommand,
  },
  events: {
    summary: 'List or follow the events of the members',
    load: async () => (await import('./commands/events.js')).eventsCommand,
  },
  switchover: {
    summary: 'Make the standby primary',
    load: async () => (await import('./commands/switchover.js')).switchoverCommand,
  },
  drill: {
    summary: 'Switch over and back, and report the timings',
    load: async () => (await import('./commands/drill.js')).drillCommand,
  },
  doctor: {
    summary: 'Measure both hosts and recommend heartbeat settings',
    load: async () => (await import('./commands/doctor.js')).doctorCommand,
  },
  init: {
    summary: 'Create the settings files for a new pair',
    load: async () => (await import('./commands/init.js')).initCommand,
  },
  check: {
    summary: 'Validate settings files',
    load: async () => (await import('./commands/check.js')).checkCommand,
  },
  run: {
    summary: 'Run a member with your application',
    load: async () => (await import('./commands/run.js')).runCommand,
  },
  call: {
    summary: 'Run a command of a service',
    load: async () => (await import('./commands/call.js')).callCommand,
  },
  query: {
    summary: 'Run a query of a service',
    load: async () => (await import('./commands/call.js')).queryCommand,
  },
  watch: {
    summary: "Follow a service's state and events",
    load: async () => (await import('./commands/call.js')).watchCommand,
  },
  effects: {
    summary: "List, retry or cancel a service's pending effects",
    load: async () => (await import('./commands/effects.js')).effectsCommand,
  },
  rows: {
    summary: 'Show or export the rows of a table, from a pair or a backup',
    load: async () => (await import('./commands/rows.js')).rowsCommand,
  },
  import: {
    summary: 'Load rows into a table from JSON Lines or CSV',
    load: async () => (await import('./commands/import.js')).importCommand,
  },
  rehearsal: {
    summary: 'Show or accept what the rehearsal of changed tables has found',
    load: async () => (await import('./commands/rehearsal.js')).rehearsalCommand,
  },
  backup: {
    summary: "Copy a member's stored state to a file",
    load: async () => (await import('./commands/backup.js')).backupCommand,
  },
  restore: {
    summary: "Copy a backup into a member's empty storage folder",
    load: async () => (await import('./commands/backup.js')).restoreCommand,
  },
  archive: {
    summary: 'List the moments in an archive, or the calls around one',
    load: async () => (await import('./commands/archive.js')).archiveCommand,
  },
  record: {
    summary: "Print the arbiter's record for a pair",
    load: async () => (await import('./commands/record.js')).recordCommand,
  },
  replay: {
    summary: 'Replay a journal, a backup or a storage folder',
    load: async () => (await import('./commands/replay.js')).replayCommand,
  },
  unit: {
    summary: "Run a member's heartbeat unit as a separate process",
    load: async () => (await import('./commands/unit.js')).unitCommand,
  },
  witness: {
    summary: 'Run the built-in arbiter',
    load: async () => (await import('./commands/witness.js')).witnessCommand,
  },
  rebuild: {
    summary: 'Compile the native addon for this machine',
    load: async () => (await import('./commands/rebuild.js')).rebuildCommand,
  },
}

const usage = `usage: hotpair COMMAND [OPTION...]

commands:
${Object.entries(commands)
  .map(([name, { summary }]) => `  ${name.padEnd(10)}  ${summary}`)
  .join('\n')}

options:
  --help      Show this help; use 'hotpair COMMAND --help' for a command
  --version   Print the package version

exit codes:
  0  success
  1  the operation or check failed
  2  invalid arguments or settings
  3  no member is reachable`

const [name, ...rest] = process.argv.slice(2)
handleSignals({ stopsCleanly: ['dev', 'run', 'unit', 'witness'].includes(name ?? '') })
const names = Object.keys(commands)
const command = names.includes(name ?? '') ? commands[name ?? ''] : undefined
if (command !== undefined) await (await command.load())(rest)
else if (name === '--help' || name === '-h') console.log(usage)
else if (name === '--version') console.log((await import('../operator/version.js')).packageVersion)
else if (name === undefined) {
  // Whoever types the bare name wants the list of commands.
  console.error(`${usage}\n\nhotpair: missing command`)
  process.exit(2)
} else {
  const match = closestMatch(name, names)
  const hint = match === undefined ? '' : `; did you mean ${match}?`
  exitWithUsage(`unknown command '${name}'${hint}`, usage)
}
