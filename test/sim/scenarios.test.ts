import t from 'tap'
import { paths, replay } from './replay-scenarios.js'

t.setTimeout(480_000)

t.test('every scenario passes all checks', async (t) => {
  t.same(await replay(t, false), paths, 'all were replayed')
  t.ok(paths.length > 0, 'and there are some')
})
