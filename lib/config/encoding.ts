/** Decodes text as editors save it: UTF-8 or UTF-16, with or without a byte order mark. */

interface DecodedText {
  /** Without a byte order mark. */
  readonly text: string
  /** False if the bytes are binary or in another encoding, so that `text` is lossy. */
  readonly isValid: boolean
}

/** The cause and remedy for messages about text that is not valid. */
export const encodingProblem = 'is not UTF-8 or UTF-16 text: save it with the UTF-8 encoding'

export function decodeText(bytes: Buffer): DecodedText {
  const order = utf16Order(bytes)
  const encoding = order === undefined ? 'utf8' : 'utf16le'
  const ordered = order === 'big' ? Buffer.from(bytes).swap16() : bytes
  const text = ordered.toString(encoding)
  const isLossless = !text.includes('\ufffd') || Buffer.from(text, encoding).equals(ordered)
  return { text: text.replace(/^\ufeff+/, ''), isValid: isLossless && !text.includes('\0') }
}

/** Without a byte order mark, UTF-16 shows in the zero bytes of two leading ASCII characters. */
export function utf16Order(bytes: Buffer): 'little' | 'big' | undefined {
  if (bytes.length % 2 !== 0) return undefined
  const start = bytes.toString('hex', 0, 4)
  if (/^(fffe|..00..00)/.test(start)) return 'little'
  return /^(feff|00..00..)/.test(start) ? 'big' : undefined
}
