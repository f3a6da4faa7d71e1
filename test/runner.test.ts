// suite: integration, alone
/** The test runner never counts a broken test file as passed. */
import { writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import t from 'tap'

const { runJob } = await import(new URL('../../scripts/test-job.js', import.meta.url).href)

for (const [name, body, counts] of [
  ['a pass', 't.pass(); t.pass()', { passed: 1, failed: 0, skipped: 0 }],
  [
    'two tests',
    "for (const n of [0, 1]) t.test('x', async (t) => t.pass() && t.ok(n))",
    { passed: 1, failed: 1 },
  ],
  ['a failure', 't.pass(); t.fail(); t.fail()', { passed: 0, failed: 1 }],
  ['a skipped test', "t.pass(); t.test('x', { skip: true }, () => {})", { failed: 0, skipped: 1 }],
  ['a crash', "t.pass(); process.kill(process.pid, 'SIGKILL')", { failed: 1 }],
  ['no assertion', '', { passed: 0, failed: 1 }],
]) {
  const args = ['--input-type=module', '-e', `import t from 'tap'; ${body}`]
  t.hasStrict(await runJob({ name: `runner ${name}`, args, needsSummary: true }), counts, name)
}

// With -e, tap's report of an uncaught error fails.
const file = new URL('../../.cache/runner-fixture.mjs', import.meta.url)
for (const fault of [
  "Promise.reject(new Error('stray'))",
  "setTimeout(() => { throw new Error('stray') })",
]) {
  const test = `async (t) => { t.pass(); await 0; ${fault}; await new Promise((end) => setTimeout(end, 50)) }`
  writeFileSync(file, `import t from 'tap'; t.test('x', ${test})`)
  const args = [
    '--require',
    './scripts/no-async-hooks.cjs',
    'scripts/test-group.js',
    fileURLToPath(file),
  ]
  const { failed, output } = await runJob({
    name: 'runner without hooks',
    args,
    needsSummary: true,
  })
  t.ok(failed > 0, `without async hooks: ${fault}`)
  t.match(output, /(Error:|not ok.*) stray/)
}

t.test('a shared process fails for a file that is empty, broken or never ends', async (t) => {
  const head = "import t from 'tap';"
  for (const body of ['', "throw new Error('x')", "t.test('x', () => new Promise(() => {}))"]) {
    const folder = t.testdir({ 'a.mjs': `${head} t.pass()`, 'b.mjs': head + body })
    const args = ['scripts/test-group.js', `${folder}/a.mjs`, `${folder}/b.mjs`]
    t.ok((await runJob({ name: 'runner group', args, needsSummary: true })).failed > 0, body)
  }
})
