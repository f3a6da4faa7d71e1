/** Kills and freezes the primary of two `hotpair run` processes while a sensor publishes. */

import { fileURLToPath } from 'node:url'
import { maxUnacknowledged } from '#lib/connectors/mqtt/subscriber.js'
import { ProcessPair } from '../support/process-pair.js'
import { eventually, shortTiming } from '../support/timing.js'
import { Site, startBroker } from './mqtt-support.js'

const program = fileURLToPath(new URL('./programs/mqtt-readings.js', import.meta.url))

/** The faults alternate between SIGKILL with a restart, and SIGSTOP until after the takeover. */
export async function takeovers(t, { faults, withIds, perTick }) {
  const broker = await startBroker(t)
  const site = await Site.create(t, broker)
  const settings = { pair: site.name, mqtt: site.section, ...shortTiming }
  const pair = await ProcessPair.create(t, program, settings)
  const env = withIds ? { WITH_IDS: 'yes' } : {}
  await pair.startBoth({ env })
  await site.untilSubscribed()
  const sensor = site.startSensor(perTick)
  const countDuplicates = () => site.outputs.length - new Set(site.outputTexts).size
  const untilReading = (index) =>
    eventually(() => Number(site.outputs.at(-1)?.data) >= index, `reading ${index}`)
  const duplicates = []
  await untilReading(20)
  for (let fault = 0; fault < faults; fault += 1) {
    const before = countDuplicates()
    const { primary, standby } = await pair.untilPaired()
    const isKill = fault % 2 === 0
    if (isKill) await pair.kill(primary)
    else pair.running[primary].child.kill('SIGSTOP')
    await eventually(() => pair.roleOf(standby) === 'primary', 'a takeover')
    if (isKill) pair.start(primary, { env })
    else {
      await site.untilOutputs(site.outputs.length + 1)
      pair.running[primary].child.kill('SIGCONT')
    }
    await pair.untilPaired()
    await untilReading(sensor.count + 20 * perTick)
    duplicates.push(countDuplicates() - before)
  }
  const readings = await sensor.stop()
  await untilReading(readings.length - 1)
  t.comment(`${readings.length} readings; duplicates per fault: ${duplicates.join(' ')}`)
  t.comment(`${site.verdicts.length} repeated outputs; ${pair.faultCodes.length} fault events`)
  const seen = withIds ? site.outputTexts : [...new Set(site.outputTexts)]
  t.equal(seen.length, readings.length, 'the number of readings')
  t.equal(
    seen.findIndex((text, at) => text !== readings[at]),
    -1,
    'the readings are in order',
  )
  t.ok(Math.max(...duplicates) <= maxUnacknowledged, 'the duplicates of each fault are bounded')
  t.notOk(site.verdicts.includes('fork'), 'no output number has two contents')
  t.notMatch(pair.faultCodes.join(), 'ERR_HOTPAIR_INPUTS_LOST')
}
