/** A service with storage under `hotpair run`, changed one member at a time while clients call. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'hotpair/client'
import { OperatorClient } from 'hotpair/operator'
import { freeAddress, freeMembers, jsonLines, secret, writeJson } from '../compat/support.js'
import { eventually, soon } from '../member/support.js'
import { until } from '../operator/support.js'
import { patient, start } from '../support/processes.js'

const ids = ['a', 'b']
const pollMs = 20

export const token = 'fake-token-of-the-clients'

/** A deposit adds `factor` and replies with it, so versions with different factors never agree. */
const moduleText = (factor) => `export const service = {
  version: '1',
  init: () => ({ total: 0 }),
  commands: { deposit: (state) => ((state.total += ${factor}), ${factor}) },
  queries: { total: (state) => state.total },
}`

export class DeployedPair {
  /** The latest process of each member, and the witnesses by name. */
  running = {}
  /** Every reply that a client was given. */
  answers = []
  /** What a member gets at its next start. */
  factor = 1
  settings = { arbiter: 'none' }
  token = token
  service = {}
  moduleText = moduleText
  #runs = []

  /** Creates the folder `name` in the working directory. Starts nothing. */
  static async create(t, name) {
    const pair = Object.assign(new DeployedPair(), { t, folder: resolve(name) })
    mkdirSync(name)
    for (const key of ['members', 'listen', 'http', 'operator']) pair[key] = await freeMembers()
    return pair
  }

  /** Starts a witness, which each member uses from its next start. */
  async useWitness(name) {
    const [listen, folder] = [await freeAddress(), `${this.folder}/${name}`]
    writeJson(`${folder}.json`, { listen, folder, pairs: { bank: { secret } } })
    this.settings.arbiter = { witness: { address: listen } }
    await this.resumeWitness(name)
  }

  async resumeWitness(name) {
    this.running[name] = start(this.t, ['witness', '--config', `${this.folder}/${name}.json`])
    await eventually(() => this.running[name].out.includes('listening'), `${name} listens`)
  }

  start(member, ...flags) {
    const { folder, members, listen, http, operator } = this
    const module = `${folder}/bank-${this.factor}.mjs`
    if (!this.#runs.some((run) => run.module === module)) {
      writeFileSync(module, this.moduleText(this.factor))
    }
    const file = writeJson(`${folder}/${member}.json`, {
      ...{ pair: 'bank', member, members, secret, ...patient, warmup: false, ...this.settings },
      folder: `${folder}/record-${member}`,
      storage: { folder: `${folder}/data-${member}`, sync: 'interval' },
      service: { listen: listen[member], http: http[member], token: this.token, ...this.service },
      operator: {
        listen: operator[member],
        peer: `http://${operator[member === 'a' ? 'b' : 'a']}`,
      },
    })
    this.running[member] = start(this.t, ['run', module, '--config', file, '--json', ...flags])
    this.#runs.push(Object.assign(this.running[member], { module }))
  }

  async startBoth() {
    for (const member of ids) this.start(member)
    await Promise.all(ids.map((member) => this.untilReady(member)))
  }

  async stop(name, signal = 'SIGTERM') {
    this.running[name].child.kill(signal)
    const { code, err } = await soon(this.running[name].ended, `${name} has ended`)
    if (signal === 'SIGTERM') this.t.equal(code, 0, `${name} stops cleanly`, { err })
  }

  async restart(member, ...flags) {
    await this.stop(member)
    this.start(member, ...flags)
    await this.untilReady(member)
  }

  /** Restarts the standby and then the primary, as an orchestrator does. */
  async roll() {
    const { primary, standby } = await this.roles()
    for (const member of [standby, primary]) await this.restart(member)
  }

  /** The HTTP status of a health check, or 0 without a response. */
  probe(member, path) {
    return fetch(`http://${this.operator[member]}${path}`).then(
      (response) => response.text().then(() => response.status),
      () => 0,
    )
  }

  untilReady(member) {
    return until(
      () => sleep(pollMs).then(() => this.probe(member, '/readyz')),
      (status) => status === 200,
    )
  }

  /** Resolves with the first status of `member` that satisfies `isMet`. */
  untilStatus(member, isMet) {
    const client = new OperatorClient(new URL(`http://${this.operator[member]}`))
    return until(
      () => sleep(pollMs).then(() => client.memberStatus().catch(() => undefined)),
      (status) => status !== undefined && isMet(status),
    )
  }

  async roles() {
    const [primary, standby] = (await this.probe('a', '/primary')) === 200 ? ids : ids.toReversed()
    return { primary, standby }
  }

  /** The codes of the faults that any member has logged. */
  get faults() {
    const lines = this.#runs.flatMap(({ out }) => jsonLines(out))
    return lines.filter(({ type }) => type === 'fault').map(({ error }) => error.code)
  }

  async depositOverHttp(member, bearer = token) {
    const request = { method: 'POST', headers: { authorization: `Bearer ${bearer}` } }
    const response = await fetch(`http://${this.http[member]}/commands/deposit`, request)
    const body = await response.json()
    if (response.ok) this.answers.push(body.result)
    return body
  }

  /** Calls until the returned function is called, which asserts that no call was lost. */
  async startCalling(credential = token) {
    const { t, answers } = this
    const endpoints = Object.values(this.listen)
    const client = await connect({ endpoints, token: credential, timeoutMs: 60_000 })
    const stop = new AbortController()
    t.teardown(() => {
      stop.abort()
      return client.close()
    })
    const failures = []
    let isCalling = true
    const call = async () => {
      for (const { signal } = stop; isCalling && !signal.aborted; await sleep(5)) {
        await client.call('deposit', undefined, { signal }).then(
          (answer) => answers.push(answer),
          ({ code }) => failures.push(code),
        )
      }
    }
    const calling = Promise.all([call(), call()])
    return async () => {
      await this.untilAnswered()
      isCalling = false
      await calling
      t.same(failures, [], 'no call fails')
      const sum = answers.reduce((one, other) => one + other)
      t.equal(await client.query('total'), sum, 'the state is the sum of the answers')
      await client.close()
    }
  }

  /** Waits for replies to calls that are made from now on. */
  untilAnswered() {
    const wanted = this.answers.length + 5
    return eventually(() => this.answers.length >= wanted, 'calls are answered')
  }
}
