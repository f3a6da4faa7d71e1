/**
 * Builds the addon for every release target and checks each binary.
 * With `--check` it builds nothing; `npm publish` runs that to refuse an incomplete package.
 */
import { parseArgs } from 'node:util'
import { isCurrent, update } from './build-cache.js'
import { main, run } from './command.js'
import { unresolvedSymbols } from './symbols.js'
import { addonStep, releaseTargets, toolchain } from './targets.js'

await main(() => {
  const { values } = parseArgs({ options: { check: { type: 'boolean' } } })
  const outdated = releaseTargets.filter((target) => !isCurrent(addonStep(target)))
  if (values.check && outdated.length > 0) {
    const names = outdated.map((target) => addonStep(target).name).join(', ')
    throw new Error(`binaries are missing or out of date: ${names}; run \`npm run release\``)
  }
  // Report a missing compiler before minutes are spent on another target.
  for (const target of outdated) toolchain(target)
  for (const target of releaseTargets) {
    const step = addonStep(target)
    update(step)
    const unresolved = unresolvedSymbols(step.output, target.libc)
    if (unresolved.length > 0) {
      throw new Error(`${step.output} has unresolved symbols: ${unresolved.join(', ')}`)
    }
    run(process.execPath, ['scripts/check-glibc.js', step.output])
    console.error(`checked ${step.output}`)
  }
})
