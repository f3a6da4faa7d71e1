/** Every role cause and resync reason is documented. */

import { readFileSync } from 'node:fs'
import t from 'tap'
import { undocumented } from './documents.js'

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')

/** The members of a union of texts in lib/api/events.ts. */
function unionOf(name: string): readonly string[] {
  const [, union = ''] =
    new RegExp(`^export type ${name} =((?:[\\s|]+'[\\w-]+')+)`, 'm').exec(
      read('lib/api/events.ts'),
    ) ?? []
  return [...union.matchAll(/'([\w-]+)'/g)].map(([, word = '']) => word)
}

for (const name of ['RoleCause', 'ResyncReason']) {
  t.same(undocumented(unionOf(name)), [], `every ${name} is documented`)
}
