// suite: integration, alone
/** `hotpair replay` on a storage folder: exit codes, standard output, and that nothing is written. */

import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import t from 'tap'
import { home, hotpair } from './replaying.js'

const kept = fileURLToPath(new URL('../../../test/kept/0.2.0/', import.meta.url))
const shop = `${kept}shop.mjs`

/** The service, with `code` at the start of the command `order`. */
function shopWith(code: string): string {
  const path = join(home, 'shop.mjs')
  writeFileSync(path, readFileSync(shop, 'utf8').replace('const order =', `${code}; $&`))
  return path
}

t.test('a storage folder is replayed in other processes, and only read', async (t) => {
  const folder = join(home, 'storage')
  cpSync(`${kept}data/storage-b`, folder, { recursive: true })
  const stamps = () =>
    ['', ...readdirSync(folder)].map((name) => statSync(join(folder, name)).ctimeMs)
  const before = stamps()

  const talking = shopWith("console.log('replay', process.env.HOTPAIR_REPLAY); cents = 1")
  const { code, out, err } = hotpair('--json', '--app', shop, '--app', talking, folder)
  t.match({ code, out, err }, { code: 1, out: /^\{.*\}\n$/, err: /^replay 1\n/ })
  t.hasStrict(JSON.parse(out), { isEqual: false, differences: [{ name: 'order' }] })

  t.match(hotpair('--app', shop, folder), { code: 0, out: /No call was compared/, err: /^$/ })
  t.match(hotpair('--app', shopWith('process.exit(3)'), folder), {
    code: 2,
    out: /^$/,
    err: /shop\.mjs: .* \(exit code 3\) \(ERR_HOTPAIR_JOURNAL\)/,
  })
  t.same(stamps(), before)
})
