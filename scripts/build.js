/**
 * Builds what is out of date. Arguments select parts; the default is all of them.
 *
 *   addon  native/ to prebuilds/, for this machine
 *   lib    lib/ to dist/
 *   dev    test/, examples/ and benchmarks/ to build-dev/, without type checks
 */
import { chmodSync, copyFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { isCurrent, update } from './build-cache.js'
import { main, root, run } from './command.js'
import { addonStep, host, releaseTargets } from './targets.js'

const compiler = ['tsconfig.json', 'package-lock.json', 'scripts/build.js']

/** @type {Readonly<Record<string, () => void>>} */
const parts = {
  addon() {
    // `npm pack` must not ship another target's binary that was built from older sources.
    for (const step of releaseTargets.map(addonStep)) {
      if (!isCurrent(step)) rmSync(join(root, step.output), { force: true })
    }
    update(addonStep(host))
  },
  lib: () =>
    update({
      name: 'dist',
      inputs: [
        'lib',
        'binding.gyp',
        'package.json',
        'scripts/bundle.js',
        'scripts/copy-page.js',
        'scripts/hide-declarations.js',
        'scripts/jest-preset.js',
        ...compiler,
      ],
      output: 'dist',
      build() {
        run('tsc', ['-p', 'tsconfig.json'])
        run('tsc', ['-p', 'lib/operator/page'])
        run('tsc', ['-p', 'lib/dev/page'])
        for (const name of ['index.html', 'dev.css'])
          copyFileSync(join(root, 'lib/dev/page', name), join(root, 'dist/dev/page', name))
        run(process.execPath, ['--min-semi-space-size=64', 'scripts/bundle.js'])
        run(process.execPath, ['scripts/copy-page.js'])
        run(process.execPath, ['scripts/hide-declarations.js'])
        chmodSync(join(root, 'dist/cli/main.js'), 0o755)
        // For `hotpair rebuild`. At the package root it would make npm and pnpm compile on install.
        copyFileSync(join(root, 'binding.gyp'), join(root, 'dist/native/addon.gyp'))
      },
    }),
  dev: () =>
    update({
      name: 'build-dev',
      inputs: ['test', 'examples', 'benchmarks', 'tsconfig.dev.json', ...compiler],
      output: 'build-dev',
      build: () => void run('tsc', ['-p', 'tsconfig.dev.json', '--noCheck']),
    }),
}

await main(() => {
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(parts)
  for (const name of names) {
    const build = parts[name]
    if (!build) throw new Error(`unknown part '${name}'; use ${Object.keys(parts).join(', ')}`)
    build()
  }
})
