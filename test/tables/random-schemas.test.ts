// suite: integration
/** An argument replaces the number of schemas for each library, and FUZZ_SEED their seed. */

import assert from 'node:assert/strict'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { HeapRowStore } from '#lib/tables/heap-store.js'
import { fc } from '../support/fast-check.js'
import { inputOf, libraries, partsOf, rowShape, schemaOf } from './random-schemas.js'
import { exportOf, importTo, open } from './support.js'

const numRuns = Number(process.argv[2] ?? 100)
const example = rowShape.chain((shape) =>
  fc.record({
    shape: fc.constant(shape),
    input: inputOf(shape),
    picks: fc.iterator(fc.nat(), { minLength: Infinity }),
    draw: fc.gen(),
  }),
)

const at = (row, path) => path.reduce((value, step) => value[step], row)
/** Copies only the objects on the path, as a handler does. */
function put(row, [step, ...rest], value) {
  const item = rest.length > 0 ? put(row[step], rest, value) : value
  return Array.isArray(row) ? row.with(step, item) : { ...row, [step]: item }
}
const change = ({ rows }, { path, value }) => rows.update(1, (row) => put(row, path, value))

for (const [name, library] of Object.entries(libraries)) {
  t.test(`${name}: a change of one field leaves every other stored value equal`, async (t) => {
    const counts = { changed: 0, refused: 0 }
    const property = fc.property(example, async ({ shape, input, picks, draw }) => {
      const store = new HeapRowStore()
      const [former, next] = [schemaOf(library, shape), schemaOf(library, shape, ['note'])]
      let primary = open(store, { row: former })
      primary.write(({ rows }) => rows.set(1, input))
      let expected = primary.rows.get(1)
      const deploy = (options, code) => {
        primary = open(store, options, { code })
        assert.equal(primary.rehearse()?.state, 'passed')
        primary.finish()
      }
      const changeOneField = () => {
        const leaves = [...partsOf(shape, expected)].filter(({ leaf }) => leaf)
        if (leaves.length === 0) return
        const { path, leaf } = leaves[picks.next().value % leaves.length]
        const { values, convert = (same) => same, stable = (same) => same } = leaf
        const value = draw(() => values)
        try {
          const stored = at(primary.write(change, true, { path, value }), path)
          assert.deepEqual(stable(stored), stable(convert(value)))
          expected = put(expected, path, stored)
          counts.changed += 1
        } catch (error) {
          const isStored = leaves.some((each) => isDeepStrictEqual(at(expected, each.path), value))
          if (error.code !== 'ERR_HOTPAIR_ROW_INVALID' || !isStored) throw error
          counts.refused += 1
        }
        assert.deepEqual(primary.rows.get(1), expected)
      }
      changeOneField()

      deploy({ row: next }, 'next')
      for (const { path, leaf } of [...partsOf(shape, expected)]) {
        if (leaf) continue
        const note = { path: [...path, 'note'], value: `note ${path}` }
        primary.write(change, true, note)
        expected = put(expected, note.path, note.value)
      }
      deploy({ row: former }, 'rolled back')
      changeOneField()

      const row = schemaOf(library, shape, ['note', 'added'])
      const second = { row, version: 2, migrate: { 2: (old) => ({ ...old, added: 'new' }) } }
      const [oldLines, oldRow] = [await exportOf(primary), { ...expected, added: 'new' }]
      deploy(second, 'second version')
      expected = oldRow
      assert.deepEqual(primary.rows.get(1), expected)
      changeOneField()

      for (const [lines, stored] of [
        [await exportOf(primary), expected],
        [oldLines, oldRow],
      ]) {
        const empty = open(new HeapRowStore(), second)
        importTo(empty, lines)
        assert.deepEqual(empty.rows.get(1), stored)
      }
    })
    await fc.assert(property, { numRuns })
    t.ok(counts.changed > 8 * counts.refused, `few changes are refused: ${JSON.stringify(counts)}`)
  })
}
