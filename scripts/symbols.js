/** Finds symbols that an addon imports and that neither Node.js nor the system libraries define. */
import { existsSync } from 'node:fs'
import { run } from './command.js'

const fromNode = /^(napi|node_api|uv)_/
const muslLibc = '/lib/ld-musl-x86_64.so.1'

/**
 * The linker cannot reject these itself: an addon leaves Node's symbols undefined on purpose.
 *
 * @param {string} file
 * @param {string} system `glibc`, `musl` or `darwin`.
 * @returns {string[]}
 */
export function unresolvedSymbols(file, system) {
  const names = notInSystemLibraries(file, system)
  if (!names.some((name) => fromNode.test(name))) throw new Error(`no Node-API import in ${file}`)
  return names.filter((name) => !fromNode.test(name))
}

/**
 * @param {string} file
 * @param {string} system
 * @returns {string[]}
 */
function notInSystemLibraries(file, system) {
  if (system === 'darwin') {
    const table = run('llvm-nm-19', ['-m', '--undefined-only', file])
    // A symbol that the linker found is followed by "(from LIBRARY)". A weak one is optional, as on Linux.
    return table.match(/(?<= _)(?<!weak external _)\S+(?=( \(dynamically looked up\))?$)/gm) ?? []
  }
  const imports = run('nm', ['-D', '--undefined-only', file]).match(/(?<= U )\S+/g) ?? []
  // The linker appends a version to every symbol that it found in glibc or libstdc++.
  if (system === 'glibc') return imports.filter((name) => !name.includes('@'))
  if (!existsSync(muslLibc)) throw new Error(`${muslLibc} is missing: apt-get install musl`)
  const defined = new Set(run('nm', ['-D', '--defined-only', muslLibc]).match(/\S+$/gm))
  return imports.filter((name) => !defined.has(name))
}
