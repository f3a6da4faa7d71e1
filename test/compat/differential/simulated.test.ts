// suite: integration, alone
/**
 * Generated programs give the same results, errors, rows and outputs as on each release with tables.
 * An argument replaces the number of programs, and FUZZ_SEED their seed.
 */

import t from 'tap'
import { skip } from '../../process/former.js'
import { assertNoDifference, Comparison } from './compare.js'
import { program as anyProgram, checkedProgram } from './programs.js'
import { load, Runner } from './runner.js'
import { runEffect } from './service.js'

const numRuns = Number(process.argv[2] ?? 24)
/** Virtual time. After a change of the primary, it covers the first retry of kept work. */
const settleMs = { command: 0, 'query by name': 0, timer: 10, effect: 10, message: 10, other: 300 }

async function simulate({ simulateService }, service) {
  const pair = await simulateService(service, { effects: { effect: runEffect } })
  const standby = () => (pair.primary === 'a' ? 'b' : 'a')
  const restart = async (id, next?) => {
    if (next) pair.install(id, { service: next })
    pair.restart(id)
    await pair.until(() => pair.isPaired)
  }
  const textsOf = (channel) => pair.outputs(channel).map(({ data }) => `${Buffer.from(data)}`)
  return {
    ...{ call: pair.call, query: pair.query, failover: () => restart(pair.primary) },
    publish: (topic, data) => pair.publish(topic, data),
    async deploy(next) {
      const id = standby()
      await restart(id, next)
      pair.switchover()
      await pair.until(() => pair.primary === id)
      await restart(standby(), next)
    },
    settle: (type) => pair.advance(settleMs[type] ?? settleMs.other),
    outputs: () => ['default', 'other'].map(textsOf),
  }
}

t.setTimeout(3_600_000)
async function compare(builds, program, count) {
  const start = async (build, options?) => {
    const runner = new Runner(program, options)
    runner.host = await simulate(builds[build], runner.deployed[0])
    return runner
  }
  const now = await start('now')
  const pairs = [[new Comparison('0.5.0'), await start('0.5.0'), now]]
  if (!program.isRecent) {
    const former = await start('0.4.0')
    pairs.push([new Comparison('0.4.0'), former, now])
    pairs.push([new Comparison('0.4.0+'), former, await start('now', { compatibility: '0.4' })])
  }
  for (const [at, step] of program.steps.entries()) {
    const shown = new Map()
    for (const [comparison, ...runners] of pairs.filter(([{ isOver }]) => !isOver)) {
      for (const each of runners) if (!shown.has(each)) shown.set(each, await each.step(step, at))
      count(comparison.check(step, ...runners.map((each) => shown.get(each))))
    }
  }
}

for (const [name, programs] of Object.entries({ programs: anyProgram, schemas: checkedProgram })) {
  t.test(`generated ${name} behave as on the releases`, { skip }, async (t) => {
    const builds = { now: await load(), '0.4.0': await load('0.4.0'), '0.5.0': await load('0.5.0') }
    await assertNoDifference(t, programs, numRuns, (program, count) =>
      compare(builds, program, count),
    )
  })
}
