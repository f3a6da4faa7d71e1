import t from 'tap'
import { literalsIn, namesInFormula } from '#lib/tables/formula-source.js'

const fields = ['a', 'b', 'c']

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
  ])
    t.equal(
      fields.filter((name) => namesInFormula(source, 'f').possible.has(name)).join(''),
      expected,
      source,
    )
})

t.test('a formula that may use any field is not read', async (t) => {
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
    '(r) => ({ f: r.höhe < 0 })',
    String.raw`(r) => ({ f: r.h\u00F6he < 0 })`,
    '(r) => { if (r.a) r.f = 1; return r }',
    '(r) => { r.a && (r.f = 1); return r }',
    '(r) => { r.f += r.a; return r }',
    '(r) => r.a ? { f: 1 } : { f: 2 }',
    '(r) => (r.a ? { f: 1 } : { f: 2 })',
    'function (r) { return { f: r.a } }',
  ])
    t.equal(namesInFormula(source, 'f')?.possible, undefined, source)
})

t.test('the literals of a source include a match of each regular expression', async (t) => {
  const source = String.raw`(r) => r.replace(/^https?:\/\//, 'x').split(/\+\w+|y/, 20) // 'no'`
  t.strictSame(literalsIn(source), ['https://', 'x', '+a', 20])
})
