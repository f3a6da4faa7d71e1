/** Which effects of a frame are blamed for a difference from the logged digests. */

import t from 'tap'
import { alignDigests } from '#lib/replay/align-digests.js'

/** Each letter is a digest: a capital that of a reply, a small one that of an event. */
function edits(own: string, logged: string): string {
  const effects = [...own].map((name) => {
    return { kind: name < 'a' ? 'command' : 'event', name, digest: name.charCodeAt(0) } as const
  })
  return alignDigests(effects, [...Buffer.from(logged)])
    .map(({ type, at }) => `${type} ${at}`)
    .join(', ')
}

t.test('an event more or less does not shift the blame to later calls', async (t) => {
  t.equal(edits('', ''), '')
  t.equal(edits('AxBy', 'AxBy'), '')
  t.equal(edits('AxCy', 'AxBy'), 'changed 2')
  t.equal(edits('BA', 'AB'), 'changed 0, changed 1')
  t.equal(edits('AxBy', 'ABy'), 'added 1')
  t.equal(edits('ABy', 'AxBy'), 'missing 0')
  t.equal(edits('CB', 'AxBy'), 'changed 0, missing 0, missing 1')
  t.equal(edits('AuvBuv', 'AxBy'), 'changed 1, added 2, changed 4, added 5')
  t.equal(edits('', 'x'), 'missing -1')
  t.equal(edits('A', ''), 'added 0')
})
