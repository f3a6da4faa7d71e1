/** The entry point of a worker process: it runs the members that the supervisor assigns to it. */

import { setMaxListeners } from 'node:events'
import { ConfigError, isPairError, reasonOf } from '../api/errors.js'
import { Warmup } from '../member/warmup.js'
import { parseLayout } from '../partitions/layout.js'
import { PartitionRunner, type RunnerOwner } from '../partitions/runner.js'
import { membersOn } from '../partitions/settings.js'
import { type Assignment, lostInputCode, type StartFailure } from '../partitions/supervisor.js'
import { systemClock } from '../runtime/clock.js'
import { type AppModule, loadAppModule } from '../service/app-module.js'
import { exitAfterClose } from './exit.js'
import { checkMemberSettings, type MemberSettings } from './member-config.js'
import { ignoreOutputErrors, printError, printWarning } from './output.js'
import { noClientsWarning } from './partitions-file.js'
import { RunningMember } from './running-member.js'

const runners = new Map<number, PartitionRunner<MemberSettings>>()
let module: Promise<AppModule> | undefined
/** By the latest assignment. */
let membersOnHost = 1
const stopping = new AbortController()
// Each member that is being opened listens.
setMaxListeners(0, stopping.signal)

async function assign(assignment: Assignment): Promise<void> {
  const { warmup, unit } = assignment.given
  // The members share their compiled code, so one warm-up serves them all.
  if (module === undefined && warmup !== false) {
    new Warmup(systemClock, () => true, { hasUnit: unit === 'process', hasArbiter: true }).start()
  }
  module ??= loadAppModule(assignment.path)
  const [layout, loaded] = [parseLayout(assignment.given), await module]
  if (assignment.isFirst && loaded.service && !('service' in assignment.given))
    printWarning(noClientsWarning)
  const hasInput = loaded.service === undefined || loaded.service.onMessage !== undefined
  const plan = { ...assignment, layout, hasInput }
  const { path, isQuiet, isJson } = assignment
  membersOnHost = Math.max(1, membersOn(layout, assignment.host).length)
  const ownerOf = (partition: number): RunnerOwner<MemberSettings> => ({
    check: checkMemberSettings,
    open: (settings) =>
      RunningMember.open(
        loaded,
        { path, settings, isQuiet, isJson, partition, membersOnHost },
        stopping.signal,
      ),
    startFailed: reportStartFailure,
    warn: printWarning,
  })
  if (stopping.signal.aborted) return
  for (const index of assignment.partitions) {
    const runner = runners.get(index)
    if (runner) runner.update(plan)
    else runners.set(index, new PartitionRunner(index, plan, ownerOf(index)))
  }
}

function reportStartFailure(error: unknown): void {
  const isConfig = error instanceof ConfigError
  const code = isPairError(error) && !isConfig ? ` (${error.code})` : ''
  const startFailure: StartFailure = { message: reasonOf(error) + code, isConfig }
  // The supervisor disconnects after the first report.
  if (process.connected) process.send?.({ startFailure }, undefined, undefined, () => {})
}

async function stop(): Promise<void> {
  if (stopping.signal.aborted) return
  stopping.abort()
  const losses = await Promise.all(Array.from(runners.values(), (runner) => runner.stop()))
  await exitAfterClose(losses.includes(true) ? lostInputCode : 0)
}

ignoreOutputErrors()
process.on('message', (assignment: Assignment) => {
  assign(assignment).catch((error) => {
    if (assignment.isFirst) return reportStartFailure(error)
    printError(reasonOf(error))
    process.exit(1)
  })
})
// A terminal or a service manager signals the whole group, of which the supervisor is part.
for (const event of ['disconnect', 'SIGTERM', 'SIGINT']) process.on(event, () => void stop())
process.on('SIGHUP', () => {})
if (!process.connected) void stop()
