// suite: full, computing
import t from 'tap'
import { assertSurvivesKill } from '../process/quick-start.js'
import { copyRepository, Project } from './consumer.js'

t.setTimeout(600_000)

t.test('installing from a git URL builds a working package', async (t) => {
  const { folder } = await copyRepository()
  const app = new Project()
  await app.run('npm', 'install', `git+file://${folder}`)
  await assertSurvivesKill(t, app.quickStart())
})
