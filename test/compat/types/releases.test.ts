// suite: integration, computing
/** Programs that are generated from the declaration files of each release compile against this build. */

import t from 'tap'
import { temporaryFolder } from '../../support/folder.js'
import { accepted } from './accepted.js'
import { differencesOf } from './differences.js'
import { current, releases, Workspace } from './workspace.js'

t.test(`the types of ${releases.join(', ')} can be used and emitted as before`, async (t) => {
  const workspace = new Workspace(temporaryFolder(t))
  t.teardown(() => workspace.close())
  for (const version of [...releases, current]) workspace.install(version)
  const details = new Map(
    differencesOf(workspace, releases).map(({ name, detail }) => [name, detail]),
  )
  const patterns = accepted.map(([{ source }]) => new RegExp(`^(${source})$`))

  const refused = [...details].filter(([name]) => !patterns.some((each) => each.test(name)))
  t.strictSame(Object.fromEntries(refused), {}, 'each difference is in accepted.ts')
  // This also shows that the statements are compiled at all.
  const unused = patterns.filter((each) => ![...details.keys()].some((name) => each.test(name)))
  t.strictSame(unused, [], 'each entry of accepted.ts is needed')
})
