/** Runs the steps of a program on one build, and returns what each has shown. */

import { join } from 'node:path'
import { installFormer } from '../../process/former.js'
import { Services, show } from './service.js'

// Odd lookups cause warnings, which release 0.4.0 lacks.
process.removeAllListeners('warning')

export const releases = ['0.4.0', '0.5.0'] as const

/** The entry points of a release, or of this build. */
export async function load(release?: (typeof releases)[number]) {
  const entry = (name) =>
    import(release ? join(installFormer(release), name, 'index.js') : `hotpair/${name}`)
  return { ...(await entry('service')), ...(await entry('testing')) }
}

const answerOf = (call) =>
  call.then(show, ({ code, outcome, data }) => `${code} ${outcome} ${show(data)}`)

/** A host runs one service, and has `call`, `query`, `publish`, `deploy`, `failover`, `settle` and `outputs`. */
export class Runner {
  readonly services: Services
  /** The definitions that have run, the present one last. */
  readonly deployed = []
  host

  constructor(program, options?) {
    this.services = new Services(program, options)
    this.deployed.push(this.services.define(program.code))
  }

  async step(step, at) {
    const { host, services } = this
    const [before, rowsBefore] = [new Map(services.runs), services.rows]
    const answer = await this.#perform(step, { at, ops: step.ops, fails: step.fails })
    if (step.type !== 'query') await host.settle(step.type)
    // A kept handler fails again and again.
    const runs = [...services.runs].filter(
      ([place, run]) => before.get(place)?.result !== run.result,
    )
    await host.query('rows')
    const facts = { known: services.earlierTables, rowsBefore, definition: this.deployed.at(-1) }
    return { runs: new Map(runs), answer, rows: services.rows, outputs: host.outputs(), ...facts }
  }

  async #perform(step, job) {
    const { host, deployed } = this
    switch (step.type) {
      case 'command':
        return answerOf(host.call('run', job, { idempotencyKey: step.idempotencyKey }))
      case 'query':
        return answerOf(host.query('run', job))
      case 'query by name':
        return answerOf(host.query(step.name))
      case 'timer':
      case 'effect':
        return answerOf(host.call(step.type, job))
      case 'message':
        return host.publish(step.topic, JSON.stringify(job))
      case 'open':
        return host.deploy(deployed.at(-1))
      case 'failover':
        return host.failover()
      default:
        // The first call stores the tables of the present code.
        await host.call('run', { ops: [] })
        deployed.push(
          step.code ? this.services.define(step.code) : (deployed.at(-2) ?? deployed[0]),
        )
        return host.deploy(deployed.at(-1))
    }
  }
}
