/** The protocol lists exactly the exceptions that the simulator's availability check makes. */

import { readFileSync } from 'node:fs'
import t from 'tap'
import { exceptionNames } from '../sim/check/availability-exceptions.js'

const page = readFileSync(new URL('../../../docs/PROTOCOL.md', import.meta.url), 'utf8')
const section = page.split(/^#+ /m).find((each) => each.startsWith('Exceptions\n')) ?? ''
const listed = [...section.matchAll(/^\| `([\w-]+)` \| .+ \| .+ \|$/gm)].map(([, name]) => name)

t.same(listed.sort(), exceptionNames.toSorted(), 'each has a row with its reason')
