import { mkdtempSync, rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { assertSurvivesKill } from './quick-start.js'
import { assertReadmeSurvivesKill } from './readme.js'

const program = fileURLToPath(new URL('../../examples/quick-start.js', import.meta.url))

t.test('the quick start survives kill -9', { timeout: 120_000 }, (t) =>
  assertSurvivesKill(t, program),
)

t.test("the README's service survives kill -9", { timeout: 120_000 }, (t) => {
  // Inside the package, where its name resolves.
  const folder = mkdtempSync(fileURLToPath(new URL('../../../.cache/readme-', import.meta.url)))
  t.teardown(() => rmSync(folder, { recursive: true }))
  return assertReadmeSurvivesKill(t, folder)
})
