/** A name server for tests. The stubbed names never reach the system's resolver. */

import dns, { type LookupAddress, type LookupOptions } from 'node:dns'
import { syncBuiltinESMExports } from 'node:module'
import type { Test } from 'tap'

/** Until the test ends, `answer` gives the IPv4 addresses of `names`; none means unknown. */
export function stubNames(
  t: Test,
  answer: (host: string) => readonly string[] | Promise<readonly string[]>,
  names = /\.test$/,
): void {
  const [withCallback, withPromise] = [dns.lookup, dns.promises.lookup]
  const lookup = async (host: string, options: LookupOptions) => {
    if (!names.test(host)) return withPromise(host, options)
    const found = (await answer(host)).map((address): LookupAddress => ({ address, family: 4 }))
    if (found.length > 0) return options.all ? found : found[0]
    throw Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), { code: 'ENOTFOUND' })
  }
  Object.assign(dns.promises, { lookup })
  Object.assign(dns, {
    lookup(host: string, options: LookupOptions, done: (...results: unknown[]) => void) {
      if (!names.test(host)) return withCallback(host, options, done)
      lookup(host, options).then(
        (found) => (Array.isArray(found) ? done(null, found) : done(null, found?.address, 4)),
        done,
      )
    },
  })
  syncBuiltinESMExports()
  t.teardown(() => {
    Object.assign(dns.promises, { lookup: withPromise })
    Object.assign(dns, { lookup: withCallback })
    syncBuiltinESMExports()
  })
}
