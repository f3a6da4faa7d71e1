/**
 * The files of the page, which lie in the package as they are served: nothing is built for it.
 */

import { readFile } from 'node:fs/promises'

interface PageFile {
  readonly headers: Readonly<Record<string, string>>
  readonly bytes: Buffer
}

const types: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
  txt: 'text/plain; charset=utf-8',
}

/** Only its own scripts run. It speaks to the two members alone, so a token can go nowhere else. */
const policy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ')

/** The file at `path`; undefined: there is none. `peer`: where the other member is asked. */
export async function pageFile(path: string, peer?: URL): Promise<PageFile | undefined> {
  const name = path === '/' ? 'index.html' : /^\/page\/([a-z0-9-]+\.[a-z]+)$/.exec(path)?.[1]
  const type = types[name?.split('.')[1] ?? '']
  if (name === undefined || type === undefined) return undefined
  const headers = {
    'content-type': type,
    'content-security-policy': `${policy}; connect-src 'self' ${peer?.origin ?? ''}`,
    'referrer-policy': 'no-referrer',
  }
  try {
    return { headers, bytes: await readFile(new URL(`./page/${name}`, import.meta.url)) }
  } catch {
    return undefined
  }
}
