/** Renders the chart without a cluster. */

import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { fileURLToPath } from 'node:url'
import { tools } from './cluster/host.js'

export const chart = fileURLToPath(new URL('../../../examples/kubernetes', import.meta.url))
export const skip = !fs.existsSync(tools) && 'needs .ci/install-tools full'
export const helm = (...args: string[]) => spawnSync(`${tools}/helm`, args, { encoding: 'utf8' })

export const required = ['--set', 'image=shop:1,module=shop.mjs']
export const render = (...args: string[]) => objectsOf('shop', [...required, ...args])

/** The objects of a release, by `kind/name`. */
export function objectsOf(release: string, args: readonly string[]) {
  const input = helm('template', release, chart, ...args).stdout
  const toJson = ['label', '--local', '--filename=-', '--output=json', 'test=test']
  const { stdout } = spawnSync(`${tools}/kubectl`, toJson, { input, encoding: 'utf8' })
  const objects = stdout.split(/^(?=\{)/m).map((each) => JSON.parse(each))
  return Object.fromEntries(objects.map((each) => [`${each.kind}/${each.metadata.name}`, each]))
}
