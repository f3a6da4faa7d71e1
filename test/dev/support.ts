/** `hotpair dev` without the addon, in a folder of its own. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Test } from 'tap'
import { temporaryFolder } from '../support/folder.js'
import { cli, type Running, startProcess } from '../support/processes.js'
import { eventually } from '../support/timing.js'

export class Dev {
  readonly folder: string
  run: Running
  url = ''
  readonly #t: Test
  readonly #module: string

  constructor(t: Test, source: string, module = 'app.mjs') {
    this.#t = t
    this.#module = module
    this.folder = temporaryFolder(t)
    mkdirSync(this.path('node_modules'))
    symlinkSync(
      fileURLToPath(new URL('../../..', import.meta.url)),
      this.path('node_modules/hotpair'),
    )
    writeFileSync(this.path(module), source)
  }

  get log() {
    return this.run.out.match(/.*\n/g)?.map((line) => JSON.parse(line)) ?? []
  }

  get errors() {
    return this.log.filter(({ type }) => type === 'error')
  }

  path(name: string): string {
    return join(this.folder, name)
  }

  spawn(...flags: string[]): Running {
    const args = ['--no-addons', cli, 'dev', this.#module, '--json', '--port', '0', ...flags]
    const run = startProcess(this.#t, [process.execPath, ...args], { cwd: this.folder })
    this.#t.teardown(() => run.child.kill() && run.ended)
    return run
  }

  /** This and `save` resolve with the entry that says whether the code runs. */
  async start(...flags: string[]) {
    this.run = this.spawn(...flags)
    const outcome = await this.#outcomeAfter(0)
    this.url = this.log[0].url
    return outcome
  }

  save(source: string, name = this.#module) {
    writeFileSync(this.path(name), source)
    return this.#outcomeAfter(this.log.length)
  }

  async stop(signal: NodeJS.Signals): Promise<number | null> {
    this.run.child.kill(signal)
    return (await this.run.ended).code
  }

  /** Resolves with the result, or with the error's code. */
  async post(path: string, args?: unknown, headers = {}) {
    const init = { method: 'POST', body: JSON.stringify(args), headers }
    const { result, code } = await (await fetch(`${this.url}/${path}`, init)).json()
    return code ?? result
  }

  async status() {
    return await (await fetch(`${this.url}/dev/status`)).json()
  }

  error(code: string) {
    return eventually(() => this.errors.find((each) => each.code === `ERR_HOTPAIR_${code}`), code)
  }

  line(pattern: RegExp) {
    return eventually(() => this.log.find(({ message }) => pattern.test(message)), `${pattern}`)
  }

  #outcomeAfter(count: number) {
    const isOutcome = ({ type, message }) =>
      type === 'loaded' || /(keeps running|for a change)$/.test(message)
    return eventually(() => this.log.slice(count).find(isOutcome), 'the code is loaded')
  }
}
