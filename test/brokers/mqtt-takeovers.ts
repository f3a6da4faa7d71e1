/** Kills and freezes the primary of two `hotpair run` processes while a sensor publishes. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { maxUnacknowledged } from '#lib/connectors/mqtt/subscriber.js'
import { eventually, soon } from '../member/support.js'
import { start } from '../support/processes.js'
import { Site, startBroker } from './mqtt-support.js'

const program = fileURLToPath(new URL('./programs/mqtt-readings.js', import.meta.url))
const ids = ['a', 'b']

class Processes {
  running = {}
  roles = {}

  constructor(site, folder, env) {
    Object.assign(this, { site, folder, env })
  }

  start(id) {
    const { site } = this
    const { app, connector, ...options } = site.options(id)
    const path = join(this.folder, `${id}.json`)
    writeFileSync(path, JSON.stringify({ ...options, mqtt: site.section }))
    this.roles[id] = 'starting'
    this.running[id] = start(site.t, ['run', program, '--config', path, '--json'], this.env)
    createInterface(this.running[id].child.stdout).on('line', (text) => {
      const { type, role } = JSON.parse(text)
      if (type === 'role') this.roles[id] = role
      if (type === 'fault') site.faults.push(text)
    })
  }

  withRole(role) {
    return ids.find((id) => this.roles[id] === role)
  }

  untilPaired() {
    return eventually(() => this.withRole('primary') && this.withRole('standby'), 'a pair')
  }

  /** Resolves when the former primary is standby. */
  async failPrimary(signal) {
    const [primary, standby] = [this.withRole('primary'), this.withRole('standby')]
    const { child, ended } = this.running[primary]
    child.kill(signal)
    await eventually(() => this.roles[standby] === 'primary', `a takeover after ${signal}`)
    if (signal === 'SIGKILL') {
      await soon(ended, 'the primary has ended')
      this.start(primary)
    } else {
      await this.site.untilOutputs(this.site.outputs.length + 1)
      child.kill('SIGCONT')
    }
    await this.untilPaired()
  }
}

/** The faults alternate between SIGKILL with a restart, and SIGSTOP until after the takeover. */
export async function takeovers(t, { faults, withIds, perTick }) {
  const broker = await startBroker(t)
  const site = await Site.create(t, broker)
  const pair = new Processes(site, broker.folder, withIds ? { WITH_IDS: 'yes' } : {})
  for (const id of ids) pair.start(id)
  await pair.untilPaired()
  await site.untilSubscribed()
  const sensor = site.startSensor(perTick)
  const countDuplicates = () => site.outputs.length - new Set(site.outputTexts).size
  const untilReading = (index) =>
    eventually(() => Number(site.outputs.at(-1)?.data) >= index, `reading ${index}`)
  const duplicates = []
  await untilReading(20)
  for (let fault = 0; fault < faults; fault += 1) {
    const before = countDuplicates()
    await pair.failPrimary(fault % 2 === 0 ? 'SIGKILL' : 'SIGSTOP')
    await untilReading(sensor.count + 20 * perTick)
    duplicates.push(countDuplicates() - before)
  }
  const readings = await sensor.stop()
  await untilReading(readings.length - 1)
  t.comment(`${readings.length} readings; duplicates per fault: ${duplicates.join(' ')}`)
  t.comment(`${site.verdicts.length} repeated outputs; ${site.faults.length} fault events`)
  const seen = withIds ? site.outputTexts : [...new Set(site.outputTexts)]
  t.equal(seen.length, readings.length, 'the number of readings')
  t.equal(
    seen.findIndex((text, at) => text !== readings[at]),
    -1,
    'the readings are in order',
  )
  t.ok(Math.max(...duplicates) <= maxUnacknowledged, 'the duplicates of each fault are bounded')
  t.notOk(site.verdicts.includes('fork'), 'no output number has two contents')
  t.notMatch(site.faults.join(), 'ERR_HOTPAIR_INPUTS_LOST')
}
