import { deepStrictEqual, equal, notEqual } from 'node:assert/strict'
import t from 'tap'
import { openRowStore } from '#lib/native/row-store.js'
import { createBookkeeping } from '#lib/service/replicated/bookkeeping.js'
import { addEffect } from '#lib/service/replicated/effects/pending.js'
import { capturePages, PageLoader } from '#lib/service/table-app/pages.js'
import { fc } from '../support/fast-check.js'

function createState() {
  const [bookkeeping, store] = [createBookkeeping(), openRowStore()]
  for (let at = 0; at < 300; at += 1) {
    bookkeeping.keys.set(`key ${at}`, { digest: 'd', at, reply: 'r' })
    store.set(1 + (at % 2), `key ${at}`, 'x'.repeat(at === 7 ? 3_000 : 3))
  }
  bookkeeping.sessions.set('client', { id: 1, first: 0, replies: ['one', null], bytes: 3 })
  bookkeeping.events.values.push('value')
  addEffect(bookkeeping, 'effect', { name: 'pay', args: '1' })
  return { bookkeeping, store }
}

function readAll(pages) {
  const all = []
  for (let page = pages.read(Buffer.alloc(1_000)); page; page = pages.read(Buffer.alloc(1_000)))
    all.push(page)
  pages.close()
  return all
}

function load(pages) {
  const store = openRowStore()
  try {
    const loader = new PageLoader(store)
    for (const page of pages) loader.push(page)
    return { bookkeeping: loader.bookkeeping, digest: store.digest() }
  } catch ({ code }) {
    return { code }
  } finally {
    store.close()
  }
}

t.test(
  'pages have the state of their capture, whatever changes before they are read',
  async (t) => {
    const { bookkeeping, store } = createState()
    const expected = { bookkeeping: structuredClone(bookkeeping), digest: store.digest() }
    const pages = capturePages(bookkeeping, store)
    bookkeeping.keys.clear()
    bookkeeping.sessions.get('client').replies.push('later')
    bookkeeping.events.values.push('later')
    bookkeeping.effects.pending.get('effect').note = { state: 'running' }
    addEffect(bookkeeping, 'later', { name: 'pay', args: '2' })
    store.set(1, 'key 0', 'later')
    store.close()
    for (const each of [pages.clone(), pages])
      t.doesNotThrow(() => deepStrictEqual(load(readAll(each)), expected))
  },
)

t.test('a damaged page is refused, or changes the digest that the metadata has', async (t) => {
  const { bookkeeping, store } = createState()
  const pages = readAll(capturePages(bookkeeping, store))
  const property = fc.property(
    fc.nat(pages.length - 1),
    fc.nat(),
    fc.nat(8),
    (index, offset, bit) => {
      const page = Buffer.from(pages[index])
      page[offset % page.length] ^= 1 << bit
      const { code, digest } = load(
        pages.with(index, bit === 8 ? page.subarray(0, offset % page.length) : page),
      )
      if (digest === undefined) equal(code, 'ERR_HOTPAIR_LOAD')
      else notEqual(digest, store.digest())
    },
  )
  await t.resolves(fc.assert(property, { numRuns: 500 }))
})
