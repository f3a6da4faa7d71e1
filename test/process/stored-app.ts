/** Two `hotpair run` processes with `storage`, running `programs/stored.ts`. */

import { mkdtempSync, writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { eventually, portsOfPair, soon } from '../member/support.js'
import { patient, start } from '../support/processes.js'

const program = fileURLToPath(new URL('./programs/stored.js', import.meta.url))

export const ids = ['a', 'b']

export class StoredPair {
  /** What both members have printed, by type. */
  lines = { began: [], accepted: [], output: [], logged: [], fault: [], role: [] }
  running = {}
  program = program

  static async create(t, sync, settings = {}) {
    const pair = new StoredPair()
    const ports = await portsOfPair()
    const root = mkdtempSync(join(tmpdir(), 'hp-stored-'))
    const members = { a: `127.0.0.1:${ports.a}`, b: `127.0.0.1:${ports.b}` }
    Object.assign(pair, { t, root, sync, settings: { members, ...settings } })
    t.teardown(async () => {
      await pair.stop('SIGKILL')
      await rm(root, { recursive: true, maxRetries: 5 })
    })
    pair.useFolders(root)
    return pair
  }

  /** From their next start, the members keep their storage in `parent`. */
  useFolders(parent) {
    const common = { pair: 'stored', arbiter: 'none', heartbeatMs: 20, ...patient }
    for (const member of ids) {
      const storage = { folder: join(parent, member), sync: this.sync, compactBytes: 1_048_576 }
      const config = { ...common, member, storage, ...this.settings }
      writeFileSync(this.configOf(member), JSON.stringify(config))
    }
  }

  configOf(id) {
    return join(this.root, `${id}.json`)
  }

  start(id, env = {}) {
    const running = start(
      this.t,
      ['run', this.program, '--config', this.configOf(id), '--json'],
      env,
    )
    createInterface(running.child.stdout).on('line', (text) => {
      const line = JSON.parse(text)
      this.lines[line.type]?.push({ ...line, id })
    })
    this.running[id] = running
    return running
  }

  /** Resolves once the members are paired and `batches` more have been accepted. */
  async work(batches = 10) {
    const isStandby = (id) => this.running[id].out.includes('"role":"standby"')
    await eventually(() => ids.some(isStandby), 'the members are paired')
    const wanted = this.lines.accepted.length + batches
    await eventually(() => this.lines.accepted.length >= wanted, 'inputs are accepted')
  }

  async stop(signal, which = ids) {
    for (const id of which) this.running[id]?.child.kill(signal)
    await soon(Promise.all(which.map((id) => this.running[id]?.ended)), `${which} ended`)
  }

  /** The most that was accepted, or known to be on disk, since line `from`. */
  highest(key, from = 0) {
    return this.lines.accepted.slice(from).reduce((most, line) => Math.max(most, line[key]), 0)
  }
}

/** Stops or kills both members under load, and starts them in either order. */
export async function coldStarts(t, sync, rounds) {
  const pair = await StoredPair.create(t, sync)
  const { lines } = pair
  let last = null
  for (let round = 0; round <= rounds; round += 1) {
    const order = round % 2 === 0 ? ids : ids.toReversed()
    const from = Object.fromEntries(Object.entries(lines).map(([type, all]) => [type, all.length]))
    const first = pair.start(order[0])
    if (round % 5 < 3) await eventually(() => first.out !== '', `${order[0]} is open`)
    pair.start(order[1])
    await pair.work(10 + ((round * 7) % 30))
    if (last) assertResumed(t, lines, { ...last, from, name: `round ${round}` })
    const signal = round % 3 === 1 ? 'SIGTERM' : 'SIGKILL'
    // Every fourth round, one member outlives the other and runs solo.
    if (round % 4 >= 2) await pair.stop(signal, [order[0]])
    await pair.stop(signal)
    const accepted = pair.highest('accepted', from.accepted)
    const isLossless = sync === 'always' || signal === 'SIGTERM'
    const promised = isLossless ? accepted : pair.highest('durable', from.accepted)
    last = { accepted, promised, isLossless, history: lines.began.at(-1).history }
  }
  assertOutputs(t, lines.output)
}

function assertResumed(t, lines, { accepted, promised, isLossless, history, from, name }) {
  const began = lines.began[from.began]
  t.ok(began.count >= promised, `${name} resumes at ${began.count}; ${promised} was promised`)
  if (isLossless) t.equal(began.history, history, `${name} keeps the history`)
  if (began.count < accepted) {
    const codes = JSON.stringify(lines.fault.slice(from.fault))
    t.match(codes, 'ERR_HOTPAIR_STORAGE_LOSS', `${name} reports its loss`)
    t.not(began.history, history)
  }
  const output = lines.output.findLast(({ count }) => count === began.count)
  if (output) t.equal(began.hash, output.hash, `${name} has the state that was announced`)
}

function assertOutputs(t, outputs) {
  const known = new Map()
  const reused = outputs.filter(({ history, number, hash }) => {
    const key = `${history} ${number}`
    if (!known.has(key)) known.set(key, hash)
    return known.get(key) !== hash
  })
  t.same(reused, [], 'no output number is reused for other bytes')
  const counts = new Set(outputs.map(({ count }) => count))
  t.equal(
    counts.size,
    outputs.reduce((most, { count }) => Math.max(most, count), 0),
    'no output is missing',
  )
}
