// Prints the C++ sources of sources.txt, one a line. Given a folder, it writes the compilation units
// that include them there, and prints those: most of the time for a small file goes to its headers.
const { mkdirSync, readFileSync, writeFileSync } = require('node:fs')
const { join } = require('node:path')
const folder = process.argv[2]
const units = new Map()
for (const line of readFileSync(join(__dirname, 'sources.txt'), 'utf8').split('\n')) {
  const [kind, path = '', unit = path.split('/')[1]] = line.split(' ')
  if (kind !== 'core' && kind !== 'addon') continue
  if (!folder) console.log(path)
  else units.set(unit, `${units.get(unit) ?? ''}#include "${path.replace('native/', '')}"\n`)
}
for (const [unit, text] of [...units].sort()) {
  mkdirSync(folder, { recursive: true })
  writeFileSync(`${folder}/${unit}.cpp`, text)
  console.log(`${folder}/${unit}.cpp`)
}
