/** Runs the README's service and client as they are printed, and kills the primary. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../examples/demo/ports.js'
import { startProcess } from '../support/processes.js'
import { eventually, timing } from '../support/timing.js'

const blocks = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8').split(
  /^```\w*$/m,
)

/** Changes only the ports, and the window, in which a stall of a busy machine must fit. */
export async function assertReadmeSurvivesKill(t, folder, node = process.execPath) {
  const port = await freePorts(6, [])
  const ports = { 7400: port, 7402: port + 2, 7500: port + 4, 7501: port + 5 }
  const start = (entry, ...args) => {
    const program = blocks
      .find((block) => block.includes(`from 'hotpair/${entry}'`))
      .replace(/:(7\d{3})'/g, (_, printed) => `:${ports[printed]}'`)
      .replace("arbiter: 'none',", `$& windowMs: ${timing.windowMs},`)
    const path = join(folder, `${entry}${args}.mjs`)
    writeFileSync(path, program)
    return startProcess(t, [node, path, ...args])
  }
  const members = [start('service', 'a'), start('service', 'b')]
  const client = start('client')
  const lines = () => client.out.split('\n').slice(0, -1)
  const withRole = (role) => members.find(({ out }) => out.endsWith(` is ${role}\n`))
  await eventually(
    () => withRole('primary') && withRole('standby') && lines().length > 3,
    'bookings',
  )
  withRole('primary').child.kill('SIGKILL')
  const before = lines().length
  await eventually(() => lines().length > before + 4, 'bookings after the kill')
  t.same(
    lines(),
    lines().map((_, index) => `seat ${index + 1}: booked true, total ${index + 1}`),
  )
}
