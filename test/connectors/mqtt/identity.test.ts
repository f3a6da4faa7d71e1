/** An output's identity in user properties. */

import { envelopeOf } from 'hotpair/mqtt'
import { checksum } from 'hotpair/receiver'
import t from 'tap'
import { propertiesOf } from '#lib/connectors/mqtt/identity.js'

const data = Buffer.from('high')
const output = {
  pair: 'alarms',
  history: '0123456789abcdef'.repeat(2),
  epoch: 3,
  firstOfEpoch: 5,
  channel: 'level',
  number: 7,
  digest: checksum(data),
  data,
  isRepeat: true,
}
const packetOf = (userProperties, payload = data) => ({ payload, properties: { userProperties } })
const malformed = { code: 'ERR_HOTPAIR_ENVELOPE' }

t.test('the names and values on the wire', async (t) => {
  t.strictSame(propertiesOf(output), {
    'hotpair-pair': 'alarms',
    'hotpair-history': output.history,
    'hotpair-epoch': '3',
    'hotpair-first-of-epoch': '5',
    'hotpair-channel': 'level',
    'hotpair-number': '7',
    'hotpair-digest': String(output.digest),
    'hotpair-repeat': 'true',
  })
})

t.test('envelopeOf restores the output', async (t) => {
  const channels = ['level', 'a/b', '+#', '%41', '%', '\0\n\x7f\x85', '\ufeffé😀\uffff']
  for (const channel of channels) {
    const properties = propertiesOf({ ...output, channel })
    t.notMatch(properties['hotpair-channel'], /[+#\p{Cc}\uffff]/u)
    t.strictSame(envelopeOf(packetOf(properties)), { ...output, channel })
  }
  t.strictSame(envelopeOf(packetOf(propertiesOf(output), 'high')), output)
})

t.test('a skipped output has the digest of its empty data', async (t) => {
  const properties = { ...propertiesOf(output), 'hotpair-skipped': 'too-large' }
  const empty = Buffer.alloc(0)
  t.has(envelopeOf(packetOf(properties, empty)), { number: 7, digest: checksum(empty) })
})

t.test('envelopeOf rejects other messages', async (t) => {
  const properties = propertiesOf(output)
  t.throws(() => envelopeOf({ payload: data }), malformed)
  for (const name of Object.keys(properties)) {
    for (const value of [undefined, ['1', '2']]) {
      t.throws(() => envelopeOf(packetOf({ ...properties, [name]: value })), malformed, name)
    }
  }
  for (const name of ['history', 'epoch', 'first-of-epoch', 'number', 'digest']) {
    const changed = { ...properties, [`hotpair-${name}`]: 'x' }
    t.throws(() => envelopeOf(packetOf(changed)), malformed, name)
  }
})
