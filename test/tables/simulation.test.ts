import t from 'tap'
import { simulate } from './support.js'

const globals = () => ({ now: Date.now(), random: Math.random() })

t.test('in a simulation, Date and Math.random follow virtual time and the seed', async (t) => {
  const sample = async (parts, seed: number) => {
    const { write, read, install, switchover } = await simulate(parts, { seed })
    const first = await write(globals)
    await install({ ...parts, version: '2' })
    await switchover()
    return [first, await write(globals), await read(() => Date.now())]
  }
  const values = await sample({}, 1)
  t.strictSame(await sample({}, 1), values)
  t.not((await sample({}, 2))[0].random, values[0].random)
  const [real] = await sample({ replicateGlobals: false }, 1)
  t.not(real.random, values[0].random)
  t.not(real.now, values[0].now)
})
