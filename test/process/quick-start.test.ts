// suite: quick, timed
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { assertSurvivesKill } from './quick-start.js'

const program = fileURLToPath(new URL('../../examples/quick-start.js', import.meta.url))

t.test('the quick start survives kill -9', { timeout: 120_000 }, (t) =>
  assertSurvivesKill(t, program),
)
