import t from 'tap'
import { paths, replay } from './replay-scenarios.js'

t.test('every scenario passes all checks for three values of its sweep', async (t) => {
  t.same(await replay(t, { isSample: true }), paths, 'all were replayed')
  t.ok(paths.length > 0, 'and there are some')
})
