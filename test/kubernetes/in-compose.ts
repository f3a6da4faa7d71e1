/** The Compose file with the commands of docs/CONTAINERS.md, while a client calls. */

import fs from 'node:fs'
import t from 'tap'
import { Compose } from './cluster/compose.js'
import { installDocker } from './cluster/docker.js'
import { path } from './cluster/host.js'
import { Network } from './cluster/network.js'
import { follow, saveFirstVersion, saveSecondVersion } from './page.js'
import { Traffic } from './traffic.js'

t.test('a start, a deployment, a crash and a stop', { timeout: 300_000 }, async (t) => {
  const services = ['a', 'b', 'witness']
  const compose = new Compose(await Network.open('.'))
  await installDocker((args) => compose.up(args))
  t.teardown(() => {
    for (const [name, container] of compose.containers) {
      container.kill()
      if (!t.passing()) t.comment(fs.readFileSync(path(`${name}.log`), 'utf8'))
    }
  })
  saveFirstVersion()
  await follow('Create the secrets')
  t.same(JSON.parse(await follow('Compose')), { result: { booked: true } })
  const traffic = await Traffic.start({ 'both ports': ['localhost:7500', 'localhost:7501'] })

  saveSecondVersion()
  await follow('Compose', 1)
  await traffic.check(t)
  t.hasProp(traffic.reply, 'taken', 'the new version answers')

  for (const container of compose.containers.values()) container.kill()
  for (const container of compose.containers.values()) await container.exited
  for (const name of services) await compose.start(name)
  await compose.untilHealthy(services)
  await traffic.check(t)

  await Promise.all([compose.stop('a'), compose.stop('b')])
  await compose.stop('witness')
  for (const name of services) await compose.start(name)
  await compose.untilHealthy(services)
  await traffic.check(t)
  t.same(compose.exitCodes, [0, 0, 0, 0, 0], 'every stop was clean')
  await traffic.close()
})
