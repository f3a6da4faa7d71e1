/** The options of `mqtt()`, and a missing peer package. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { mqtt } from 'hotpair/mqtt'
import t from 'tap'
import { parseMqttOptions } from '#lib/connectors/mqtt/options.js'
import { loadPackages } from '#lib/connectors/options.js'

const valid = { url: 'mqtt://127.0.0.1:1883', topics: 'in/#' }
const secret = 'hunter2-hunter2'

function errorOf(options) {
  try {
    mqtt(options)
  } catch (error) {
    return error
  }
}

const mistakes = [
  ['mqtt', { topics: undefined }],
  ['mqtt.topic', { topic: 'in' }],
  ...[undefined, '', 1883, '1883', 'http://host', 'mqtt://'].map((url) => ['mqtt.url', { url }]),
  ['mqtt.url', { tls: {} }],
  ...['', [], 5, 'a/#/b', 'a+', 'a#', 'a\0', ['a', null], Array(101).fill('a')].map((topics) => [
    'mqtt.topics',
    { topics },
  ]),
  ['mqtt.messageId', { messageId: 'at' }],
  ['mqtt.retained', { retained: true }],
  ['mqtt.output', { output: 5 }],
  ...['', 'a/+', 'a/#', '$SYS', 'a\n', {}].map((output) => ['mqtt.output.topic', { output }]),
  ['mqtt.output.retain', { output: { topic: 'out', retain: 1 } }],
  ['mqtt.output.envelope', { output: { topic: 'out', envelope: 'yes' } }],
  ['mqtt.output.qos', { output: { topic: 'out', qos: 2 } }],
  ...['', 'a\0', 'a'.repeat(201)].map((clientId) => ['mqtt.clientId', { clientId }]),
  ['mqtt.user', { user: '' }],
  ['mqtt.user', { password: secret }],
  ['mqtt.password', { user: 'u', password: secret, passwordFile: 'file' }],
  ['mqtt.password', { user: 'u', password: [secret] }],
  ['mqtt.password', { user: 'u', password: secret.repeat(1_000) }],
  ['mqtt.passwordFile', { user: 'u', passwordFile: '/nonexistent' }],
  ['mqtt.tls.ca', { url: 'mqtts://host', tls: { ca: '/nonexistent' } }],
  ...[
    `mqtt://u:${secret}@host`,
    `u:${secret}@host`,
    `mqtt://u:${secret}/#@host`,
    `mqtt://u:12/${secret}@host`,
    `mqtt://u:${secret}@host:port`,
    `https://host/mqtt?token=${secret}`,
    `ws://host/mqtt?clientId=${secret}`,
  ].map((url) => ['mqtt.url', { url }]),
]

t.test('a mistake names its key and shows no secret', async (t) => {
  for (const [key, changes] of mistakes) {
    const error = errorOf({ ...valid, ...changes })
    const name = inspect(changes, { breakLength: Infinity }).slice(0, 80)
    t.has(error, { code: 'ERR_HOTPAIR_CONFIG', key }, name)
    t.notMatch(inspect(error), secret)
  }
  t.has(errorOf(undefined), { key: 'mqtt' })
})

t.test('defaults and accepted forms', async (t) => {
  t.has(mqtt(valid), { broker: 'mqtt', hasInput: true, hasOutput: false })
  t.has(mqtt({ url: 'host', output: 'out' }), { hasInput: false, hasOutput: true })
  const topics = ['#', '+', '+/a/#', '/', 'a//b', '$share/group/a/+', 'é b']
  const config = parseMqttOptions({ url: '[::1]:1883', topics, output: 'out' })
  t.equal(config.url.href, 'mqtt://[::1]:1883')
  t.has(config, { topics, retained: 'initial' })
  t.same(config.output, { topic: 'out', retain: false, envelope: false })
  t.equal(parseMqttOptions({ ...valid, url: 'host', tls: {} }).url.protocol, 'mqtts:')
  t.equal(errorOf({ ...valid, url: 'wss://host/mqtt?token=a@b' }), undefined)
})

t.test('passwordFile', async (t) => {
  const passwordFile = join(t.testdir(), 'password')
  writeFileSync(passwordFile, `${secret}\n`)
  const options = { ...valid, user: 'u', passwordFile }
  t.equal(parseMqttOptions(options).password?.(t.error), secret)
  t.notMatch(inspect(mqtt(options), { depth: 5 }), secret)
})

t.test('a missing package is an error', async (t) => {
  const name = 'package-that-is-not-installed'
  await t.rejects(
    loadPackages(name, () => import(name)),
    { code: 'ERR_HOTPAIR_MISSING_PACKAGE', cause: { code: 'ERR_MODULE_NOT_FOUND' } },
  )
})
