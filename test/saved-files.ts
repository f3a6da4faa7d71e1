/** Files as editors, shells and other systems save them. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'

/** Each form means the same as the text that it is given. */
export const savedForms = {
  bom: (text: string) => `\ufeff${text}\n`,
  crlf: (text: string) => `${text}\n\n`.replaceAll('\n', '\r\n'),
  cr: (text: string) => `${text}\n`.replaceAll('\n', '\r'),
  padded: (text: string) => text.replace(/^.*$/gm, '  $& \t'),
  utf16: (text: string) => Buffer.from(`\ufeff${text}\r\n`, 'utf16le'),
  utf16BigEndian: (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
  utf16WithoutBom: (text: string) => Buffer.from(text, 'utf16le'),
}

/** Returns a function that writes a new temporary file and returns its path. */
export function fileSaver(t: Test): (content: string | Buffer) => string {
  const folder = mkdtempSync(join(tmpdir(), 'hp-saved-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  let count = 0
  return (content) => {
    const path = join(folder, String(count++))
    writeFileSync(path, content)
    return path
  }
}
