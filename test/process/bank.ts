import { connect } from 'hotpair/client'
import { ProcessPair, secret } from '../support/process-pair.js'
import { eventually } from '../support/timing.js'

export const token = 'fake-token-of-the-clients'

/** A deposit adds `factor` and replies with it, so versions with different factors never agree. */
export const bank = (factor) => `export const service = {
  version: '1',
  init: () => ({ total: 0 }),
  commands: { deposit: (state) => ((state.total += ${factor}), ${factor}) },
  queries: { total: (state) => state.total },
}`

/** A pair with TLS, storage, records and operator servers, for the module with this text. */
export async function createDeployment(t, text = bank(1), service = {}) {
  const settings = { secret, folder: 'record', storage: { sync: 'interval' }, operator: {} }
  const pair = await ProcessPair.create(t, '', { ...settings, service: { token, ...service } })
  pair.module = pair.write('first.mjs', text)
  return pair
}

export class BankClients {
  /** Every reply that a client was given. */
  answers = []

  constructor(t, pair) {
    Object.assign(this, { t, pair })
  }

  async depositOverHttp(member, bearer = token) {
    const request = { method: 'POST', headers: { authorization: `Bearer ${bearer}` } }
    const response = await fetch(`http://${this.pair.http[member]}/commands/deposit`, request)
    const body = await response.json()
    if (response.ok) this.answers.push(body.result)
    return body
  }

  /** Calls until the returned function is called, which asserts that no call was lost. */
  async startCalling(credential = token) {
    const { t, answers } = this
    const endpoints = Object.values(this.pair.listen)
    const client = await connect({ endpoints, token: credential, timeoutMs: 60_000 })
    const stop = new AbortController()
    t.teardown(() => {
      stop.abort()
      return client.close()
    })
    const failures = []
    let isCalling = true
    const call = async () => {
      for (const { signal } = stop; isCalling && !signal.aborted; await this.pair.pause(25)) {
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
