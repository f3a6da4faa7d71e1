/**
 * One member of the demo's pair, in its own process.
 *
 * `openWith` is the part that a real service would have: it opens a member and connects the
 * application to its input (`intake.ts`) and output (`sink-link.ts`).
 *
 * The rest lets the demo's main process control and observe the member. The process loads its
 * modules and then waits for the `open` command, so that both members can start at the same moment
 * and a killed member can be replaced within milliseconds.
 */

import { type Member, openMember } from 'hotpair'
import { serveOperator } from 'hotpair/operator'
import { openIntake } from './intake.js'
import type { Command, MemberSettings, Report } from './messages.js'
import { withPoison } from './poison.js'
import { SinkLink } from './sink-link.js'
import { type Version, version1, version2 } from './versions.js'

/** Errors that are normal during a role change. The source resends the record. */
const transientCodes = ['ERR_HOTPAIR_DEMOTED', 'ERR_HOTPAIR_CLOSED', 'ERR_HOTPAIR_QUEUE_FULL']

/**
 * An event loop that may block for `hangAfterMs` may also acknowledge that late. With a shorter
 * `ackTimeoutMs`, a busy machine would drop the standby, and the next kill would lose the state.
 */
const hangTimeouts = (hangAfterMs: number) => ({ hangAfterMs, ackTimeoutMs: hangAfterMs })

let close: () => Promise<void> = async () => {}
let switchOver: () => Promise<void> = async () => {}
let isReady: () => boolean = () => false

async function open(settings: MemberSettings): Promise<void> {
  return settings.appVersion === '2' ? openWith(settings, version2) : openWith(settings, version1)
}

async function openWith<State>(settings: MemberSettings, version: Version<State>): Promise<void> {
  const sink = new SinkLink(settings.sink)
  const member = await openMember<State>({
    pair: 'demo',
    member: settings.member,
    members: settings.members,
    secret: settings.secret,
    arbiter: settings.arbiter ?? 'none',
    ...(settings.heartbeatMs !== undefined && { heartbeatMs: settings.heartbeatMs }),
    ...(settings.windowMs !== undefined && { windowMs: settings.windowMs }),
    ...(settings.hangAfterMs !== undefined && hangTimeouts(settings.hangAfterMs)),
    ...(settings.unitFolder !== undefined && {
      unit: 'process',
      unitSocket: `${settings.unitFolder}/${settings.member}.sock`,
    }),
    ...(settings.storage !== undefined && { storage: settings.storage }),
    // If the primary hangs inside a frame, the standby skips that frame instead of hanging too.
    onSuspect: 'skip',
    appVersion: settings.appVersion ?? '1',
    app: {
      ...version,
      process: withPoison(version.process),
      deliver: (output, { signal }) => sink.deliver(output, signal),
      prepare: async () => void (await sink.open()),
    },
  })
  forwardEvents(member)
  const operator = settings.operator && (await serveOperator(member, settings.operator))
  const receive = member.receive.bind(member)
  const intake = await openIntake(settings.intake, receive, (error) => {
    if (!transientCodes.includes(codeOf(error))) reportError(error)
  })
  isReady = () => member.status().readiness.isReady
  switchOver = async () => {
    try {
      const { epoch, tookMs } = await member.switchover()
      report({ type: 'switchover', at: Date.now(), epoch, tookMs })
    } catch (error) {
      report({ type: 'switchover-refused', at: Date.now(), ...describeError(error) })
    }
  }
  close = async () => {
    intake.close()
    await member.close()
    await operator?.close()
    sink.close()
  }
}

/** Forwards the member's events to the main process. */
function forwardEvents<State>(member: Member<State>): void {
  member.on('role', ({ at, role, epoch, cause, verdict }) =>
    report({ type: 'role', at, role, epoch, cause, verdict }),
  )
  member.on('mode', ({ at, mode, epoch }) => report({ type: 'mode', at, mode, epoch }))
  member.on('verdict', ({ at, verdict, silenceMs }) =>
    report({ type: 'verdict', at, verdict, silenceMs }),
  )
  member.on('takeover', ({ at, epoch, verdict, frameNo, inDoubt, tookMs }) =>
    report({ type: 'takeover', at, epoch, verdict, frameNo, inDoubt, tookMs }),
  )
  member.on('skipped', ({ at, frameNo, seq }) => report({ type: 'skipped', at, frameNo, seq }))
  member.on('reunion', ({ at, outcome, own }) =>
    report({ type: 'reunion', at, outcome, alone: own?.alone ?? 0 }),
  )
  member.on('orphaned', ({ at, frameCount, path }) =>
    report({ type: 'orphaned', at, frameCount, path }),
  )
  const reportUnit = () => report({ type: 'unit', at: Date.now(), ...member.status().unit })
  member.on('unit', reportUnit)
  member.on('link', ({ at, up, address, reason = '' }) =>
    report({ type: 'link', at, up, address, reason }),
  )
  member.on('refused', ({ at, code, message }) => report({ type: 'trouble', at, code, message }))
  member.on('fault', ({ error }) => reportError(error))
  // The member may have got its role before the listeners above were attached.
  const { role, mode, epoch } = member
  const at = Date.now()
  report({ type: 'role', at, role, epoch, cause: 'opened', verdict: undefined })
  if (mode !== undefined) report({ type: 'mode', at, mode, epoch })
  reportUnit()
}

function report(message: Report): void {
  process.send?.(message)
}

function reportError(error: unknown): void {
  report({ type: 'trouble', at: Date.now(), ...describeError(error) })
}

function describeError(error: unknown): { code: string; message: string } {
  return { code: codeOf(error), message: error instanceof Error ? error.message : String(error) }
}

function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error ? String(error.code) : ''
}

async function handle(command: Command): Promise<void> {
  switch (command.type) {
    case 'open':
      return open(command.settings)
    case 'block':
      return blockEventLoop(command.milliseconds)
    case 'switchover':
      return switchOver()
    case 'muster':
      return report({ type: 'ready', call: command.call, isReady: isReady() })
    case 'close':
      await close()
      process.disconnect?.()
  }
}

/** Blocks the event loop without warning. The pair must detect this by itself. */
function blockEventLoop(milliseconds: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds)
}

process.on('message', (command: Command) => {
  handle(command).catch((error: unknown) => {
    reportError(error)
    process.exitCode = 1
    process.disconnect?.()
  })
})
// Ctrl-C signals the whole process group. Let the main process shut the members down.
process.on('SIGINT', () => {})
// Do not outlive the main process.
process.on('disconnect', () => process.exit())
report({ type: 'parked' })
