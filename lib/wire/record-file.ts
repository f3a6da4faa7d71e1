/**
 * The envelope of a record file, which identifies its kind, version and pair and detects damage.
 *
 *     8 bytes magic │ u16 version │ string pair │ content │ u32 CRC-32C of all preceding bytes
 *
 * Decoding never throws or repairs. It explains why a file is unusable. A damaged one may be replaced;
 * about any other, an operator has to decide.
 */

import { BodyReader } from './body.js'
import { crc32c } from './crc32c.js'
import { maxPairNameBytes } from './limits.js'

const version = 1

type FileOwner = 'witness' | 'member' | 'permit' | 'vote'

const magics: Readonly<Record<FileOwner, Buffer>> = {
  witness: Buffer.from('hotpair\n'),
  member: Buffer.from('hotpairm'),
  permit: Buffer.from('hotpairp'),
  vote: Buffer.from('hotpairv'),
}

export function encodeRecordFile(owner: FileOwner, pair: string, content: Uint8Array): Uint8Array {
  const magic = magics[owner]
  const name = Buffer.from(pair)
  const file = Buffer.alloc(magic.length + 4 + name.length + content.length + 4)
  magic.copy(file)
  let at = file.writeUInt16LE(version, magic.length)
  at = file.writeUInt16LE(name.length, at)
  name.copy(file, at)
  file.set(content, at + name.length)
  file.writeUInt32LE(crc32c(file.subarray(0, -4)), file.length - 4)
  return file
}

/** Returns the content of `file`, or a string that says why it is unusable for `pair`. */
export function decodeRecordFile(
  owner: FileOwner,
  pair: string,
  file: Uint8Array,
): Uint8Array | string {
  const magic = magics[owner]
  const reader = new BodyReader().of(file)
  if (!magic.equals(reader.raw(magic.length))) return `it was not written by a hotpair ${owner}`
  const found = reader.u16()
  if (found !== version)
    return `it has format version ${found}, but only version ${version} is supported`
  const name = reader.string(maxPairNameBytes)
  const rest = reader.rest()
  const checksum = new BodyReader().of(rest.subarray(-4)).u32()
  if (!reader.isValid || rest.length < 4 || checksum !== crc32c(file.subarray(0, -4)))
    return 'it is truncated or damaged: its checksum is wrong'
  if (name !== pair) return `it belongs to pair ${JSON.stringify(name)}`
  return rest.slice(0, -4)
}

/**
 * Whether `file` was an `owner`'s file of this version, and has been damaged since. Another program
 * or a later version may place its checksum elsewhere, so a wrong one alone proves nothing.
 */
export function isDamagedRecordFile(owner: FileOwner, file: Uint8Array): boolean {
  const head = Buffer.concat([magics[owner], Uint8Array.of(version, 0)])
  if (hasChecksum(file, head.length)) return false
  // A file system that loses a block leaves zeros or a shorter file.
  const written = file.subarray(0, file.findLastIndex((byte) => byte !== 0) + 1)
  if (written.subarray(0, head.length).every((byte, at) => byte === head[at])) return true
  return hasChecksum(Buffer.concat([head, file.subarray(head.length)]), head.length)
}

function hasChecksum(file: Uint8Array, headBytes: number): boolean {
  if (file.length < headBytes + 4) return false
  return new BodyReader().of(file.subarray(-4)).u32() === crc32c(file.subarray(0, -4))
}
