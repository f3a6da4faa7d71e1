import { deepStrictEqual, equal } from 'node:assert/strict'
import t from 'tap'
import { decodeKey, encodeField, encodeKey, endOfValue } from '#lib/tables/keys.js'
import { decodeRow, encodeRow } from '#lib/tables/rows.js'
import { fc } from '../support/fast-check.js'

const letters = fc.constantFrom(...'\0\x01\x02\x03aB\x7fé\xff\uffff😀')
const scalars = [
  fc.double({ noNaN: true }).map((value) => value + 0),
  fc.oneof(fc.bigInt(), fc.bigInt(-300n, 300n)),
  fc.date({ noInvalidDate: true }),
  fc.string({ unit: letters, maxLength: 4 }),
]
const listOf = (item) => fc.array(item, { maxLength: 3 })
const kinds = [...scalars, listOf(fc.oneof(...scalars, fc.constant(''), listOf(letters)))]
const pairs = fc.oneof(...[...kinds, fc.oneof(...kinds)].map((kind) => fc.tuple(kind, kind)))

const rankOf = (key) => [Number, BigInt, Date, String, Array].indexOf(key.constructor)
const sign = (one, other) => Number(one > other) - Number(one < other)
const hex = (bytes) => Buffer.from(bytes, 'latin1').toString('hex')

function compare(one, other) {
  if (rankOf(one) !== rankOf(other)) return sign(rankOf(one), rankOf(other))
  if (typeof one === 'string')
    return compare(...[one, other].map((text) => Array.from(text, (each) => each.codePointAt(0))))
  if (!Array.isArray(one)) return sign(one, other)
  const signs = one.slice(0, other.length).map((each, at) => compare(each, other[at]))
  return signs.find(Boolean) ?? sign(one.length, other.length)
}

t.test('keys sort as their values do, decode to them, and can be joined', async (t) => {
  const property = fc.property(pairs, ([one, other]) => {
    const [first, second] = [encodeKey(one), encodeKey(other)]
    equal(sign(first, second), compare(one, other))
    deepStrictEqual(decodeKey(first), one)
    equal(endOfValue(first + second, 0), first.length)
  })
  await t.resolves(fc.assert(property, { numRuns: 3_000 }))
})

t.test('stored keys and rows have fixed bytes', async (t) => {
  t.same(
    [null, false, true, -0, -1, 256n, -1n, new Date(1), 'é\0\x01', ['a']].map(encodeField).map(hex),
    [
      ...['02', '03', '04', '108000000000000000', '10400fffffffffffff', '21020100', '20fefe'],
      ...['30bff0000000000000', '40c3a90102010300', '5040610000'],
    ],
  )
  const rows = [{ a: 1 }, 'é', [Buffer.of(7)]]
  const encoded = rows.map((row) => encodeRow(row, 3))
  t.same(encoded.map(hex), ['037b2261223a317d', '030122c3a922', '030291c40107'])
  t.strictSame(encoded.map(decodeRow), rows)
})

t.test('any other key is refused', async (t) => {
  const cycle = []
  cycle.push(cycle)
  const invalid = [
    undefined,
    null,
    true,
    Number.NaN,
    new Date(Number.NaN),
    {},
    [null],
    Array(1),
    Buffer.of(1),
    '\ud800',
    'x'.repeat(1_023),
    2n ** 2_040n,
    cycle,
    Symbol(),
  ]
  for (const key of invalid) t.throws(() => encodeKey(key), { code: 'ERR_HOTPAIR_TABLE_KEY' })
})

t.test('a row that is a number is its JSON', async (t) => {
  const numbers = [0, -0, 7, 0.5, 1e-7, 1e21, 10 ** 15 - 1, 2 ** 53 - 1, 2 ** 63]
  for (const row of numbers.flatMap((each) => [each, -each])) {
    const json = JSON.stringify(row)
    t.strictSame([encodeRow(row, 3), decodeRow(`\x03${json}`)], [`\x03${json}`, JSON.parse(json)])
  }
})
