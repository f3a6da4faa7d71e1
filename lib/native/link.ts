/** Opens data links in the addon. */

import type { OpenLink } from '../ports/link.js'
import { loadBinding } from './load.js'

/** TLS 1.3 allows about 360 GiB for one AES-GCM key (RFC 8446, section 5.5). An update is cheap. */
const defaultRenewalBytes = 2 ** 30

/** Undefined if links need TLS, and this build of Node.js does not share its OpenSSL with addons. */
export function nativeLinks(needsTls: boolean): OpenLink | undefined {
  const binding = loadBinding()
  if (needsTls && !binding.hasTls()) return undefined
  return ({ descriptor, maxBodyBytes, streamTypes, tls, onReady }) => {
    const {
      key = new Uint8Array(0),
      isClient = false,
      renewalBytes = defaultRenewalBytes,
    } = tls ?? {}
    const types = Uint8Array.from(streamTypes)
    return binding.openLink(descriptor, maxBodyBytes, types, key, isClient, onReady, renewalBytes)
  }
}
