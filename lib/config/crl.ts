/**
 * Reads `thisUpdate` and `nextUpdate` of a certificate revocation list (CRL), which Node.js does
 * not expose. An expired list rejects every peer, so a member warns ahead of time. Validating the
 * list is left to OpenSSL.
 */

/** A validity period in Unix milliseconds. */
export interface Validity {
  readonly from: number
  readonly until: number
}

/** A DER element: its tag and the byte range of its content. */
interface Element {
  readonly tag: number
  readonly start: number
  readonly end: number
}

const utcTimeTag = 0x17
const generalizedTimeTag = 0x18

/** `pem` must be a CRL that OpenSSL has accepted. Returns undefined if it has no `nextUpdate`. */
export function crlValidity(pem: string): Validity | undefined {
  const der = Buffer.from(pem.replace(/-----[^-]+-----/g, ''), 'base64')
  const [tbsCertList] = childrenOf(der, elementAt(der, 0))
  if (tbsCertList === undefined) return undefined
  // The two dates are the only direct children of `tbsCertList` that are times (RFC 5280, 5.1).
  const isTime = ({ tag }: Element): boolean => tag === utcTimeTag || tag === generalizedTimeTag
  const [thisUpdate, nextUpdate] = childrenOf(der, tbsCertList).filter(isTime)
  if (thisUpdate === undefined || nextUpdate === undefined) return undefined
  return { from: parseTime(der, thisUpdate), until: parseTime(der, nextUpdate) }
}

function childrenOf(der: Buffer, { start, end }: Element): Element[] {
  const children: Element[] = []
  for (let at = start; at < end; at = children.at(-1)?.end ?? end) children.push(elementAt(der, at))
  return children
}

function elementAt(der: Buffer, at: number): Element {
  // A length below 128 takes one byte. Otherwise that byte counts the length bytes after it.
  const lengthByte = der[at + 1] ?? 0
  const extraBytes = lengthByte < 0x80 ? 0 : lengthByte - 0x80
  const length = extraBytes === 0 ? lengthByte : der.readUIntBE(at + 2, extraBytes)
  const start = at + 2 + extraBytes
  return { tag: der[at] ?? 0, start, end: start + length }
}

function parseTime(der: Buffer, { tag, start, end }: Element): number {
  const text = der.toString('latin1', start, end)
  // UTCTime has a two-digit year, from 1950 to 2049.
  const century = tag === generalizedTimeTag ? '' : text < '5' ? '20' : '19'
  const parts = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)Z$/.exec(century + text) ?? []
  const [, year, month, day, hour, minute, second] = parts
  return Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`)
}
