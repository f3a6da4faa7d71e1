// suite: quick, alone
/**
 * The module of a user's program, in the forms in which people export things.
 */

import { join } from 'node:path'
import t from 'tap'
import { loadAppModule } from '#lib/service/app-module.js'

const parts = 'init: () => ({}), process() {}, deliver() {}'

t.test('version and feed are found beside the application, however it is exported', async (t) => {
  const forms = {
    'named.mjs': `export const app = { ${parts} }, appVersion = '2', feed = () => {}`,
    'default.mjs': `export default { app: { ${parts} }, appVersion: '2', feed() {} }`,
    'mixed.mjs': `export default { ${parts} }; export const appVersion = '2', feed = () => {}`,
    'exports.cjs': `exports.app = { ${parts} }; exports.appVersion = '2'; exports.feed = () => {}`,
    // Node finds no names behind the first value that is none.
    'object.cjs': `const app = { ${parts} }\nmodule.exports = { app, appVersion: '2', feed() {} }`,
    'flat.cjs': `module.exports = { ${parts}, appVersion: '2', feed() {} }`,
  }
  const folder = t.testdir(forms)
  for (const name of Object.keys(forms)) {
    const { app, appVersion, exports } = await loadAppModule(join(folder, name))
    t.type(app.process, 'function', name)
    t.equal(appVersion, '2', name)
    t.type(exports['feed'], 'function', name)
  }
})

t.test('a version that is no text is refused, and not passed over', async (t) => {
  const folder = t.testdir({ 'app.mjs': `export const app = { ${parts} }, appVersion = 2` })
  const message = /^appVersion must be a string of 0 to 200 characters, not 2$/
  await t.rejects(loadAppModule(join(folder, 'app.mjs')), { code: 'ERR_HOTPAIR_CONFIG', message })
})

t.test('a service is found under any name, unless there are several', async (t) => {
  const service = '{ init: () => ({}), commands: {} }'
  const folder = t.testdir({
    'named.mjs': `export const seats = ${service}; export default seats`,
    'default.mjs': `export default ${service}`,
    'chosen.mjs': `export const service = ${service}, other = ${service}`,
    'flat.cjs': `module.exports = ${service}`,
    'several.mjs': `export const one = ${service}, other = ${service}`,
  })
  for (const name of ['named.mjs', 'default.mjs', 'chosen.mjs', 'flat.cjs']) {
    t.same((await loadAppModule(join(folder, name))).service.commands, {}, name)
  }
  await t.rejects(loadAppModule(join(folder, 'several.mjs')), { key: 'module' })
})

t.test('an export is no service just because it has tables and commands', async (t) => {
  const lookalikes = `export const service = { tables: ['T1'], commands: ['add'] },
    help = { tables: { T1: {} }, commands: { add: 'adds' } }`
  const folder = t.testdir({
    'init.mjs': `${lookalikes}, shop = { init: () => ({}), commands: {} }`,
    'tables.mjs': `${lookalikes}, shop = { tables: { rows: {} }, commands: { add() {} } }`,
    'mistake.mjs': `export const shop = { tables: ['rows'], commands: { add() {} } }`,
  })
  for (const name of ['init.mjs', 'tables.mjs']) {
    const { service, exports } = await loadAppModule(join(folder, name))
    t.equal(service, exports['shop'], name)
  }
  await t.rejects(loadAppModule(join(folder, 'mistake.mjs')), { message: /^tables/ })
})
