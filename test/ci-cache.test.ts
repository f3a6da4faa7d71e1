// suite: quick, alone
/** CI repeats a check whenever one of its inputs has changed, and leaves out no test file. */
import { appendFileSync, renameSync } from 'node:fs'
import t from 'tap'

const script = (name) => import(new URL(`../../scripts/${name}.js`, import.meta.url).href)
const { findPass, keyOf, recordPass, scriptsUsedBy } = await script('pass-cache')
const { listTestFiles, parseTestFile } = await script('test-files')
const { suites } = await script('test-suites')

t.test('a pass counts only for the same contents, names and tools', async (t) => {
  const folder = t.testdir({ sources: { 'a.cpp': '', deep: { 'a.hpp': '' } } })
  const key = (tool = '1') => keyOf([`${folder}/sources`], [tool])
  process.env['HOTPAIR_CI_CACHE'] = `${folder}/cache`
  for (const change of [
    () => appendFileSync(`${folder}/sources/deep/a.hpp`, 'x'),
    () => appendFileSync(`${folder}/sources/new.cpp`, ''),
    () => renameSync(`${folder}/sources/a.cpp`, `${folder}/sources/b.cpp`),
    () => delete process.env['HOTPAIR_CI_CACHE'],
  ]) {
    recordPass(key(), 'passed')
    t.strictSame([`${findPass(key())}`, findPass(key('2'))], ['passed', undefined])
    change()
    t.equal(findPass(key()), undefined)
  }
})

t.test('the inputs of a test include its child programs and their imports', async (t) => {
  const used = scriptsUsedBy('build-dev/test/native/teardown.test.js')
  t.ok(used.includes('build-dev/test/native/heartbeat-child.js'))
  t.ok(used.includes('dist/modules/native/binding.js'))
  t.notOk(used.includes('dist/modules/server/standby.js'))
  t.same(
    scriptsUsedBy('build-dev/test/native/link.test.js'),
    ['dist', 'build-dev'],
    'computed names',
  )
})

t.test('each file runs in its suite, and a misspelt declaration is refused', async (t) => {
  const isRun = ({ name, suite }) => {
    const { jobs, background = [] } = suites[suite === 'integration' ? 'ci' : suite]
    return [...jobs, ...background].some(({ args }) => args.includes(`build-dev/test/${name}`))
  }
  t.same(
    listTestFiles().filter((file) => !isRun(file)),
    [],
  )
  t.equal(parseTestFile('a', '').suite, 'quick')
  for (const line of ['// suite: integraton', '// suite: full, slow', '// suite:'])
    t.throws(() => parseTestFile('a', line), /name one of/)
})
