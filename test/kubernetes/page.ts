/** Follows docs/CONTAINERS.md as a user would. */

import fs from 'node:fs'
import { path, sh } from './cluster/host.js'

/** The code blocks of a language in one section of a page. */
function blocks(page: string, title: string, language: string): string[] {
  const text = fs.readFileSync(path('project/node_modules/hotpair/docs', page), 'utf8')
  const [section] = text.split(`\n## ${title}\n`)[1].split('\n## ')
  const found = section.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\``, 'gm'))
  return [...found].map(([, code]) => code)
}

/** Runs one block of commands. They share their variables, as in one terminal. */
export function follow(title: string, index = 0): Promise<string> {
  const earlier = blocks('CONTAINERS.md', 'Install the chart', 'sh')[0].match(/^\w+=.*\n/gm)
  return sh(earlier.join('') + blocks('CONTAINERS.md', title, 'sh')[index])
}

export function saveFirstVersion(): void {
  const [service] = blocks('TUTORIAL.md', '2. Write the service', 'js')
  fs.writeFileSync(path('project/booking.mjs'), service)
  fs.writeFileSync(path('project/book.mjs'), blocks('CONTAINERS.md', 'Build the image', 'js')[0])
}

/** The reply to a booking also has `taken`. */
export function saveSecondVersion(): void {
  const [line] = blocks('TUTORIAL.md', '5. Deploy a second version', 'js')
  editService('      return { booked: true }\n', line)
}

export function editService(old: string, replacement: string): void {
  const file = path('project/booking.mjs')
  const text = fs.readFileSync(file, 'utf8')
  if (!text.includes(old)) throw new Error(`booking.mjs does not contain ${old}`)
  fs.writeFileSync(file, text.replace(old, replacement))
}
