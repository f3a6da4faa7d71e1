import t from 'tap'
import { inputsInFormula, literalsIn, namesInFormula } from '#lib/tables/formula-source.js'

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
      fields.filter((name) => namesInFormula(source, 'f').has(name)).join(''),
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
    t.equal(namesInFormula(source, 'f'), undefined, source)
})

t.test('the inputs of a formula are only those in its own expression', async (t) => {
  for (const source of [
    '(r) => { check(r.b); return { ...r, f: r?.a } }',
    '(r) => { const x = r.a\n if (!r.b) throw r.c\n return { ...r, f: x } }',
    '(r) => { const f = new Date(r.a) || "x"\n check(r.b)\n return { ...r, f } }',
    'r=>{const x=hash(r.a),y=r.b;return{f:x,y}}',
    '(r) => { const x = 1; const f = hash(x, r.a); const g = hash(x, r.b); return { f, g } }',
    '(r) => ({ f: r.a.b + other.c, größe: r.b, ...(r.c && more) })',
    '({ a, b, c }) => ({ b, c, f: pick({ b: a }).c })',
    '(r) => { if (r.b) { const x = r.b } const x = 1; return { f: r.a + x } }',
    '(r) => { if (r.c) { r.f = r.a } else { check(r.b) }\n r.a = r.b\n return r }',
    '(r) => { const größe = r.a\n const grüße = r.b\n return { f: größe && total(r), grüße } }',
  ])
    t.strictSame(
      fields.filter((name) => inputsInFormula(source, 'f').has(name)),
      ['a'],
      source,
    )
})

t.test('the literals of a source include a match of each regular expression', async (t) => {
  const source = String.raw`(r) => r.replace(/^https?:\/\//, 'x').split(/\+\w+|y/, 20) // 'no'`
  t.strictSame(literalsIn(source), ['https://', 'x', '+a', 20])
})
