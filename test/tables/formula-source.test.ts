import t from 'tap'
import { literalsIn, namesInFormula } from '#lib/tables/formula-source.js'

function namesIn(source) {
  const { has, isComplete } = namesInFormula(source, 'f')
  return [['a', 'b', 'c', 'höhe'].filter(has).join(''), isComplete]
}

t.test('the formula of a field names the fields that it reads', async (t) => {
  for (const [source, expected] of [
    ['(r) => ({ ...r, a: r.a.trim(), f: r.b * rate })', 'b'],
    [`r=>({...r,f:\`\${r.a} \${r?.b}\`,c:r.c})`, 'ab'],
    ['({ a, b, ...r }) => ({ ...r, a, f: b + r.c })', 'bc'],
    ['(r, ctx) => { const x = r.a\n const f = x + 1; return { ...r, f, b: r.b } }', 'a'],
    ['(r) => { r.b = r.a\n r.f = r.b\n r.c = r.c + 1\n return r }', 'ab'],
    ['(r) => ({ ...r, f: 2 })', ''],
    ['(r) => { const x = r.a; const y = x + r.b; delete r.c; return { f: x, y }; }', 'a'],
    ['(r) => { const h = hash()\n const n = 1\n h.update(r.a)\n return { f: h.digest() } }', 'a'],
    ['(r) => { const x = {}; const n = fill(x, r.b); return { f: x, n } }', 'b'],
    ['(r) => ({ f: r.höhe < 0, g: r.a })', 'höhe'],
    [String.raw`(r) => ({ f: r.h\u00F6he < 0 })`, 'höhe'],
    ['(ö) => { const größe = ö.a; const grüße = ö.b; return { f: größe, grüße } }', 'a'],
  ])
    t.strictSame(namesIn(source), [expected, true], source)
})

t.test('a formula that may use any field still names some', async (t) => {
  for (const source of [
    '(r) => { check(r.b); return { ...r, f: r.a } }',
    '(r) => { const x = r.a\n if (!r.b) throw r.c\n return { ...r, f: x } }',
    '(r) => ({ ...r, f: r.a && total(r), g: r.b })',
  ])
    t.strictSame(namesIn(source), ['a', false], source)
})

t.test('a formula that may use any field rules out none', async (t) => {
  for (const source of [
    '(r) => ({ ...r, f: total(r) })',
    '(r) => ({ f: 1, ...more(r) })',
    '(r) => ({ ...r, f: r[name] })',
    '(r) => ({ ...r, ...more(r) })',
    '(r) => book(r)',
    '({ a: x }) => ({ f: x })',
    '({ a, ...r }) => ({ f: total(r) })',
    '(r) => { const { a: x } = r; return { f: x } }',
    '(r) => { const copy = { ...r }; return { f: copy[name] } }',
    '(r) => { const x = {}; x.y = r.a; return { f: x.y } }',
    '(r) => { const all = []; all.push(r.a); return { f: all } }',
    '(r) => { const h = hash(); h.update(r.a); return { f: h.digest() } }',
    '(r) => { shared.update(r.a); return { f: shared.digest() } }',
    String.raw`(r) => ({ f: r.h\u{F6}he < 0 })`,
    '(r) => { if (r.a) r.f = 1; return r }',
    '(r) => { r.a && (r.f = 1); return r }',
    '(r) => { r.f += r.a; return r }',
    '(r) => r.a ? { f: 1 } : { f: 2 }',
    '(r) => (r.a ? { f: 1 } : { f: 2 })',
    'function (r) { return { f: r.a } }',
  ])
    t.notOk(namesInFormula(source, 'f').isComplete, source)
})

t.test('the literals of a source include a match of each regular expression', async (t) => {
  const source = String.raw`(r) => r.replace(/^https?:\/\//, 'x').split(/\+\w+|y/, 20) // 'no'`
  t.strictSame(literalsIn(source), ['https://', 'x', '+a', 20])
})
