import t from 'tap'
import { childEnvironment } from '#lib/config/environment.js'

function inheritedOf(flags) {
  process.env.NODE_OPTIONS = flags
  return childEnvironment().NODE_OPTIONS
}

t.test("a child inherits the flags of Yarn's Plug'n'Play, and no others", async (t) => {
  t.equal(inheritedOf('--inspect=9229 --require /app/tracing.cjs'), undefined)
  for (const yarn of [
    '--require /app/.pnp.cjs --experimental-loader file:///app/.pnp.loader.mjs',
    '--require "/my app/.pnp.cjs" --experimental-loader file:///my%20app/.pnp.loader.mjs',
  ])
    t.equal(inheritedOf(`--require "/a b/c.js" ${yarn} --inspect --require /app/d.cjs`), yarn)
})
