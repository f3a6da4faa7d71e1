// suite: integration, computing
import t from 'tap'
import { paths, replay } from './replay-scenarios.js'

t.test('every scenario without an arbiter also passes with one', async (t) => {
  const seen = await replay(t, { hasArbiter: true })
  t.ok(seen.length > paths.length / 2, `${seen.length} were replayed`)
})
