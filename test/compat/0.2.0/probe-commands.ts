/** Probes of the commands for services, connectors and partitions. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { connect, connectPartitions } from 'hotpair/client'
import { freePorts } from '../../../examples/demo/ports.js'
import { token } from '../../operator/support.js'
import { selfSigned } from '../../peer/authority.js'
import { start } from '../../support/processes.js'
import { aloneTiming, eventually } from '../../support/timing.js'
import { facts, recordCommand, recordErrorCode, recordProperties, recordShape } from '../facts.js'
import { freeAddress, freeMembers, jsonLines, secret, writeJson } from '../support.js'
import { shopModule } from './support.js'

export async function settingsFiles(t) {
  await recordCommand(t, 'backup with an unknown flag', 'backup --no-such-flag --help')
  await recordCommand(t, 'init', 'init surface --folder new')
  for (const name of readdirSync('new')) facts.add(`hotpair init writes ${name}`)
  const pair = { pair: 'x', member: 'a', members: await freeMembers(), arbiter: 'none' }
  const check = (label, settings) =>
    recordCommand(t, `check ${label}`, `check ${writeJson('c.json', settings)}`)
  await check('with nats', { ...pair, nats: { servers: '127.0.0.1:25990', input: 'in' } })
  await check('with mqtt', { ...pair, mqtt: { url: 'mqtt://127.0.0.1:25991', topics: 't' } })
  await check('of 10,000 partitions', {
    name: 'x'.repeat(40),
    partitions: 10_000,
    hosts: { h1: '127.0.0.1', h2: '::1' },
    placement: { 3: ['h2', 'h1'] },
    processes: 1_024,
    failback: false,
    arbiter: 'none',
    nats: { servers: ['127.0.0.1:25990'], output: false },
    storage: { folder: 'x' },
    folder: 'y',
    journal: { folder: 'z' },
    service: {},
  })
}

/** One member with TLS stands in for partition 0, at that partition's documented ports. */
export async function onePartition(t) {
  mkdirSync('partition')
  const tls = selfSigned(resolve('partition'), ['127.0.0.1'])
  const [secretFile, tokenFile] = ['partition/secret', 'partition/token']
  writeFileSync(secretFile, secret)
  writeFileSync(tokenFile, token)
  const port = await freePorts(4, [])
  const at = (offset) => `127.0.0.1:${port + offset}`
  // 127.1 and 127.0.1 are other names of 127.0.0.1.
  const layout = { name: 'shop', partitions: 1, hosts: { h1: '127.0.0.1', h2: '127.1' }, port }
  const common = { arbiter: 'none', secretFile, ...aloneTiming }
  const ofMember = writeJson('one.json', {
    ...common,
    pair: 'shop-0of1',
    member: 'a',
    members: { a: at(0), b: await freeAddress() },
    operator: { listen: at(2), tokenFile },
    service: { listen: at(3), http: await freeAddress(), tls, tokenFile, maxClients: 9 },
  })
  const run = start(t, ['run', shopModule, '--json', '--config', ofMember])
  const isServing = () => run.out.includes('"role":"primary"') && run.out.includes('"service-http"')
  await eventually(isServing, 'a is primary')
  await partitionClients(t, { layout, address: at(3), ca: readFileSync(tls.cert, 'utf8') })

  const config = writeJson('p.json', {
    ...layout,
    ...common,
    spareHosts: { h3: '127.0.1' },
    operator: { tokenFile },
    service: { tls, tokenFile },
  })
  const [status] = await recordCommand(
    t,
    'status of partitions',
    `status --config ${config} --json`,
  )
  recordProperties('hotpair status of partitions', status)
  recordProperties('hotpair status of partitions[]', status.partitions[0])
  await recordCommand(t, 'events --partition', `events --config ${config} --partition 0 --json`)
  run.child.kill()
  facts.add(`hotpair run of a service: exit ${(await run.ended).code}`)
  const spare = start(t, ['run', shopModule, '--json', '--config', config, '--host', 'h3'])
  await eventually(() => jsonLines(spare.out).length > 0, 'the placement')
  for (const line of jsonLines(run.out + spare.out)) recordShape(`hotpair run ${line.type}`, line)
}

async function partitionClients(t, { layout, address, ca }) {
  await recordErrorCode('connect without trust', () =>
    connect({ endpoints: [address], tls: true, token }),
  )
  const access = { token, tls: { ca } }
  const client = await connectPartitions({ layout, ...access })
  t.teardown(() => client.close())
  recordProperties('PartitionsClient', client)
  const added = await client.for('key').call('add')
  facts.add(`partition call = ${added} ${await client.partition(0).query('count')}`)
  await client.close()
  await recordErrorCode('connectPartitions with another name', () =>
    connectPartitions({ layout: { ...layout, name: 'other' }, ...access }),
  )
}
