/**
 * A member process with the operator API, a notify hook, and an HTTP server that replies with the
 * member's name.
 *
 * Options come as JSON in the first argument. It prints each role change as a line, switches over
 * on SIGUSR2, and closes on SIGTERM.
 */

import { createServer } from 'node:http'
import { type MemberOptions, openMember } from 'hotpair'
import {
  type NotifyOptions,
  notifyRoles,
  type OperatorOptions,
  serveOperator,
} from 'hotpair/operator'

export interface Surroundings {
  readonly options: Omit<MemberOptions<number>, 'app'>
  readonly operator?: OperatorOptions
  readonly notify?: NotifyOptions
  /** The address of the application's own HTTP server. */
  readonly door?: { readonly host: string; readonly port: number }
}

const given: Surroundings = JSON.parse(process.argv[2] ?? '')
const app = { init: () => 0, process: () => {}, deliver: () => {} }
const member = await openMember({ ...given.options, app })
const notifying = given.notify && notifyRoles(member, given.notify)
member.on('role', ({ role }) => process.stdout.write(`${role}\n`))
const operator = given.operator && (await serveOperator(member, given.operator))
const door = createServer((_, response) => void response.end(given.options.member))
if (given.door !== undefined) door.listen(given.door)

process.on('SIGUSR2', () => void member.switchover().catch(() => {}))
process.on('SIGTERM', async () => {
  await member.close()
  await notifying?.close()
  await operator?.close()
  door.close()
})
