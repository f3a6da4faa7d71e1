// suite: integration, alone
import { fileURLToPath } from 'node:url'
import { connect } from 'hotpair/client'
import t from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { ProcessPair } from '../support/process-pair.js'
import { startProgram } from '../support/processes.js'
import { eventually } from '../support/timing.js'

const pathOf = (name) =>
  fileURLToPath(new URL(`../../examples/express/${name}.js`, import.meta.url))

t.test('a login survives a kill of the primary, and a logout or its time ends it', async (t) => {
  const pair = await ProcessPair.create(t, pathOf('sessions'), { service: {}, storage: {} })
  await pair.startBoth()
  const [port, endpoints] = [await freePorts(1, []), Object.values(pair.listen)]
  const app = startProgram(t, pathOf('app'), [String(port), ...endpoints])
  await eventually(() => app.out.includes('listening'), 'Express listens')
  const url = `http://127.0.0.1:${port}`
  const login = await fetch(`${url}/login/ann`, { method: 'POST' })
  const headers = { cookie: login.headers.get('set-cookie').split(';')[0] }
  const user = async () => (await (await fetch(`${url}/me`, { headers })).json()).user

  await pair.kill((await pair.roles()).primary)
  t.equal(await user(), 'ann')
  await fetch(`${url}/logout`, { method: 'POST', headers })
  t.equal(await user(), null)

  const client = await connect({ endpoints })
  t.teardown(() => client.close())
  await client.call('set', { id: 'old', json: '{}', until: new Date(Date.now() - 60_000) })
  t.equal(await client.query('get', 'old'), null)
  await client.call('touch', { id: 'gone', until: new Date(Date.now() + 60_000) })
  t.equal(await client.query('get', 'gone'), null)
})
