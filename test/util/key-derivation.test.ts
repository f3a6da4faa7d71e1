import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import t from 'tap'
import { hkdfOf, hmacOf } from '#lib/util/key-derivation.js'

t.test('every HMAC key has the 112 bits that FIPS requires, and no result changes', async (t) => {
  const { hkdfSync, createHmac } = crypto
  const lengths = []
  const noted = (key) => lengths.push(key.length) && key
  const replace = (functions) => Object.assign(crypto, functions) && syncBuiltinESMExports()
  t.teardown(() => replace({ hkdfSync, createHmac }))
  replace({
    hkdfSync: (hash, secret, salt, ...rest) => hkdfSync(hash, secret, noted(salt), ...rest),
    createHmac: (hash, key) => createHmac(hash, noted(key)),
  })
  for (const pair of ['', 'shöp', 'x'.repeat(70)]) {
    const expected = Buffer.from(hkdfSync('sha256', 'secret', pair, 'label', 32))
    t.same(hkdfOf({ secret: 'secret', pair }, 'label', 32), expected)
    t.same(hmacOf({ key: pair, text: 'text' }), createHmac('sha256', pair).update('text').digest())
  }
  t.same(lengths, [14, 14, 14, 14, 70, 70])
})
