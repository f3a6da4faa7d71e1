/**
 * Whether the certificate that was shown is that of the other member, and if not, why: in a
 * sentence that is true on both members, for each of them tells it.
 *
 * The platform has judged authority, time, use and revocation when this is asked; what is added is
 * the name. Nothing that stands only in the options of this member goes into the sentence: it
 * reaches whoever has the secret.
 */

import type { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { isForOneOf, namesIn, quoted, spanOf } from '../config/credentials.js'
import type { MemberId } from '../util/branded.js'
import type { Misfit } from '../wire/hello.js'

/** Who is expected at the other end. */
export interface Expected {
  readonly member: MemberId
  /** The certificate must be for one of them. */
  readonly names: readonly string[]
}

/** Why `socket`, whose handshake is done, does not lead to that member; undefined: it does. */
export function misfitOfCertificate(
  socket: TLSSocket,
  { member, names }: Expected,
): Misfit | undefined {
  const certificate = socket.getPeerX509Certificate()
  if (certificate === undefined) return misfit(`member ${quoted(member)} has shown none`)
  if (!socket.authorized) {
    // A code, though the types say that it is an error.
    const why = reasonFor(String(socket.authorizationError), certificate)
    return misfit(`that of member ${quoted(member)} ${why}`)
  }
  if (isForOneOf(certificate, names)) return undefined
  const shown = namesIn(certificate)
  return misfit(`that of member ${quoted(member)} is for ${shown}, which is not that member`)
}

function misfit(message: string): Misfit {
  return { code: 'ERR_HOTPAIR_PEER_CERTIFICATE', message: `no valid certificate: ${message}` }
}

// Codes of OpenSSL's verification, as the platform hands them on.
function reasonFor(code: string, certificate: X509Certificate): string {
  const { from, until } = spanOf(certificate)
  const at = (moment: number): string => new Date(moment).toISOString()
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return `has ended, or an authority above it: it was valid until ${at(until)}`
    case 'CERT_NOT_YET_VALID':
      return `is not valid yet, or an authority above it: it begins at ${at(from)}`
    case 'CERT_REVOKED':
      return 'was revoked'
    case 'CRL_HAS_EXPIRED':
    case 'CRL_NOT_YET_VALID':
    case 'UNABLE_TO_GET_CRL':
      return `cannot be looked up: no list of revoked certificates holds now (${code})`
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'UNABLE_TO_GET_ISSUER_CERT':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
      return `is of no authority that the other one trusts: ${quoted(certificate.issuer)} issued it`
    default:
      return `does not hold: ${code}`
  }
}
