/** Runs test files one after another in this process, which loads tap and the library only once. */
import { once } from 'node:events'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

const files = process.argv.splice(2).map((file) => resolve(file))
// tap names the folders of fixtures after the main file.
process.argv[1] = files[0] ?? ''
const { default: t } = await import('tap')

for (const file of files) {
  const { count } = t
  t.comment(`file: ${file}`)
  await import(pathToFileURL(file).href)
  while (!t.idle) await once(t, 'idle')
  if (t.count === count) t.fail(`${file} has no test`)
}
