/** Runs test files one after another in this process, which loads tap and the library only once. */
import { once } from 'node:events'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'

const fileTimeoutMs = Math.max(900_000, 1_000 * Number(process.env['TAP_TIMEOUT'] ?? 0))
const files = process.argv.splice(2).map((file) => resolve(file))
// tap names the folders of fixtures after the main file.
process.argv[1] = files[0] ?? ''
const { default: t } = await import('tap')

/**
 * Those of the root run after each file. With its own, tap would end as soon as it is idle.
 *
 * @type {(() => unknown)[]}
 */
const teardowns = []
t.teardown = (teardown) => void teardowns.unshift(teardown)

for (const file of files) {
  const { count } = t
  t.setTimeout(fileTimeoutMs)
  t.comment(`file: ${file}`)
  await import(pathToFileURL(file).href)
  while (!t.idle) await once(t, 'idle')
  for (const teardown of teardowns.splice(0)) await teardown()
  if (t.count === count) t.fail(`${file} has no test`)
}
