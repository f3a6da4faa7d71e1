/**
 * Compiles the complete snippets: the blocks of the manual that begin with an import, and each `@example` of lib/.
 *
 * Each becomes a file in .cache/snippets, named after its place. `./seats.js` is the first one of SERVICES.md.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { main, root, run } from './command.js'

const folder = join(root, '.cache/snippets')
const block = /^```([jt]s)\n(import .*?)\n```/gms
const example = /^ \* @example\n((?: \*(?! @|\/).*\n)+)/gm

/** What the snippets take from the surrounding text. */
const context = `
declare const member: import('hotpair').Member<unknown>
declare const account, apply, button, label, report, sessions, token`
/** These libraries have no types here. */
const foreign = /from '(decimal\.js|node:sqlite|xstate|yjs)'/

/** @type {(path: string, ending: string) => string[]} */
const filesIn = (path, ending) =>
  readdirSync(join(root, path), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith(ending))
    .map((name) => join(path, name))

/** @type {(path: string) => { name: string, code: string }[]} */
function snippetsOf(path) {
  const text = readFileSync(join(root, path), 'utf8')
  const isPage = path.endsWith('.md')
  return [...text.matchAll(isPage ? block : example)].map(({ 1: first = '', 2: code, index }) => {
    const place = `${path.replaceAll('/', '-')}-${text.slice(0, index).split('\n').length}`
    return isPage
      ? { name: `${place}.${first}`, code: code ?? '' }
      : { name: `${place}.ts`, code: first.replace(/^ \* ?/gm, '') }
  })
}

await main(() => {
  const all = ['README.md', ...filesIn('docs', '.md'), ...filesIn('lib', '.ts')].flatMap(snippetsOf)
  const seats = { name: 'seats.ts', code: snippetsOf('docs/SERVICES.md')[0]?.code ?? '' }
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  for (const { name, code } of [...all, seats])
    if (!foreign.test(code)) writeFileSync(join(folder, name), code)
  writeFileSync(join(folder, 'context.d.ts'), context)
  for (const language of ['js', 'ts']) {
    const compilerOptions = {
      ...{ strict: language === 'ts', checkJs: true, noEmit: true, skipLibCheck: true },
      ...{ module: 'nodenext', moduleDetection: 'force', target: 'es2023', types: ['node'] },
    }
    const [path, include] = [join(folder, `${language}.json`), [`*.${language}`, 'context.d.ts']]
    writeFileSync(path, JSON.stringify({ compilerOptions, include }))
    run('tsc', ['-p', path])
  }
})
