// suite: full, computing
import t from 'tap'
import { paths, replay } from './replay-scenarios.js'

t.test('every scenario passes all checks for each value of its sweep', async (t) => {
  t.same(await replay(t), paths, 'all were replayed')
})
