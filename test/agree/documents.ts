import { readdirSync, readFileSync } from 'node:fs'

const folder = new URL('../../../docs/', import.meta.url)
const manual = readdirSync(folder)
  .filter((name) => name.endsWith('.md'))
  .map((name) => readFileSync(new URL(name, folder), 'utf8'))
  .join('\n')

/** The names that no page of docs/ mentions as code. Wording and layout are free. */
export function undocumented(names: readonly string[]): string[] {
  if (names.length === 0) throw new Error('no names to look for')
  return names.filter((name) => !new RegExp(`\`'?${name}['\` ]`).test(manual))
}
