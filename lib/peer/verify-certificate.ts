/**
 * Checks that a certificate identifies the peer.
 *
 * OpenSSL has already checked the chain, validity period, key usage and revocation; this adds the
 * name check. Both members report the resulting message, so it names the member concerned. It must
 * not reveal local options, because it is sent to anyone who has the secret.
 */

import type { X509Certificate } from 'node:crypto'
import type { TLSSocket } from 'node:tls'
import { describeNames, matchesAnyName, quoteName, validityOf } from '../config/credentials.js'
import type { MemberId } from '../util/branded.js'
import type { Refusal } from '../wire/hello.js'

export interface ExpectedPeer {
  readonly member: MemberId
  /** The certificate must be valid for at least one of these. */
  readonly names: readonly string[]
}

/** Returns the refusal, or undefined if `socket` leads to the peer. Call after its handshake. */
export function verifyCertificate(
  socket: TLSSocket,
  { member, names }: ExpectedPeer,
): Refusal | undefined {
  const certificate = socket.getPeerX509Certificate()
  if (certificate === undefined)
    return refusal(`member ${quoteName(member)} presented no certificate`)
  const subject = `the certificate of member ${quoteName(member)}`
  if (!socket.authorized) {
    // `authorizationError` is a string code, although it is typed as an Error.
    return refusal(`${subject} ${describeFailure(String(socket.authorizationError), certificate)}`)
  }
  if (matchesAnyName(certificate, names)) return undefined
  return refusal(
    `${subject} is for ${describeNames(certificate)}, which does not identify that member`,
  )
}

function refusal(message: string): Refusal {
  return { code: 'ERR_HOTPAIR_PEER_CERTIFICATE', message }
}

// `code` is an OpenSSL verification error, as Node.js names it.
function describeFailure(code: string, certificate: X509Certificate): string {
  const { from, until } = validityOf(certificate)
  const iso = (timeMs: number): string => new Date(timeMs).toISOString()
  switch (code) {
    case 'CERT_HAS_EXPIRED':
      return `or one of its issuers has expired (it is valid until ${iso(until)})`
    case 'CERT_NOT_YET_VALID':
      return `or one of its issuers is not valid yet (it is valid from ${iso(from)})`
    case 'CERT_REVOKED':
      return 'was revoked'
    case 'CRL_HAS_EXPIRED':
    case 'CRL_NOT_YET_VALID':
    case 'UNABLE_TO_GET_CRL':
      return `cannot be checked: there is no current revocation list (${code})`
    case 'DEPTH_ZERO_SELF_SIGNED_CERT':
    case 'SELF_SIGNED_CERT_IN_CHAIN':
    case 'UNABLE_TO_GET_ISSUER_CERT':
    case 'UNABLE_TO_GET_ISSUER_CERT_LOCALLY':
    case 'UNABLE_TO_VERIFY_LEAF_SIGNATURE':
      return `was issued by ${quoteName(certificate.issuer)}, which its peer does not trust`
    default:
      return `failed verification: ${code}`
  }
}
