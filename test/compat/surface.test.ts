/**
 * The public surface of release 0.1.0 still exists. Each line of surface.json is a name, type,
 * default or code observed in that release, and a probe must observe it again. Additions are fine.
 */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { facts } from './facts.js'
import * as failures from './probe-failures.js'
import * as library from './probe-library.js'
import * as operator from './probe-operator.js'
import { enterScratchFolder, release } from './support.js'

t.setTimeout(300_000)
enterScratchFolder()

const released = JSON.parse(readFileSync(`${release}surface.json`, 'utf8'))

t.test(`all ${released.length} facts of 0.1.0 hold`, { timeout: 300_000 }, async (t) => {
  const groups = [library, operator, failures].map(async (probes) => {
    for (const probe of Object.values(probes)) await probe(t, released)
  })
  await Promise.all(groups)
  t.same(
    released.filter((fact) => !facts.has(fact)),
    [],
    'none is missing',
  )
})
