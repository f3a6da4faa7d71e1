/**
 * Follows the README and the tutorial in an empty folder. The commands run as they are printed, but for
 * the package's source and the ports. The members also get a window that outlasts a busy machine's stalls.
 */

import { readFileSync, rmSync } from 'node:fs'
import { attempt } from '#lib/util/attempt.js'
import { freePorts } from '../../examples/demo/ports.js'
import { startProcess } from '../support/processes.js'
import { eventually, soon, timing } from '../support/timing.js'
import { root } from './consumer.js'

export function blocksOf(text, language) {
  const found = text.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)\n\`\`\``, 'gm'))
  return [...found].map(([, code]) => code)
}

/** Like a terminal, it sends Ctrl-C to the whole process group. */
function openTerminal(t, { folder: cwd, env }, commands) {
  const run = startProcess(t, ['sh', '-c', commands], { cwd, env, detached: true })
  let isOver = false
  const ended = run.ended.finally(() => (isOver = true))
  t.teardown(() => isOver || attempt(() => process.kill(-run.child.pid, 'SIGKILL')))
  const interrupt = () => process.kill(-run.child.pid, 'SIGINT') && soon(ended, 'Ctrl-C')
  return Object.assign(run, { interrupt })
}

async function openDev(t, project, commands) {
  const terminal = openTerminal(t, project, `${commands} --port 0`)
  await eventually(() => /^started /m.test(terminal.out), 'the pair', { timeoutMs: 300_000 })
  return { terminal, address: /endpoint: http:\/\/(\S+)/.exec(terminal.out)[1] }
}

const fromTarball = (commands, tarball) => commands.replace('install hotpair', `install ${tarball}`)

export function readReadme() {
  const text = readFileSync(`${root}README.md`, 'utf8')
  const [[commands], [service, client]] = [blocksOf(text, 'sh'), blocksOf(text, 'js')]
  return { commands, service, client, session: blocksOf(text, 'console')[0] }
}

export async function followReadme(t, project, tarball) {
  const { commands, service, client, session } = readReadme()
  t.equal(commands.split('\n').length, 3)
  rmSync(project.path('package.json'))
  project.write('seats.mjs', service)
  const { terminal, address } = await openDev(t, project, fromTarball(commands, tarball))
  terminal.err = ''
  for (const line of session.split('\n')) {
    if (line.startsWith('> ')) {
      terminal.out = ''
      terminal.child.stdin.write(`${line.slice(2)}\n`)
    } else await eventually(() => terminal.out.split('\n').includes(line), line)
  }
  t.match(await (await fetch(`http://${address}`)).text(), 'Kill the primary')
  project.write('client.mjs', client.replace('127.0.0.1:7500', address))
  const viewer = openTerminal(t, project, 'node client.mjs')
  t.equal(await eventually(() => viewer.out), '2 seats are taken\n')
  t.equal(terminal.err, '')
  await viewer.interrupt()
  await terminal.interrupt()
}

/** Takes the tutorial's blocks of commands in order. */
class Reader {
  members = {}
  #starts = {}

  constructor(t, project, firstPort) {
    const [text] = readFileSync(`${root}docs/TUTORIAL.md`, 'utf8').split('\n## 6. ')
    const ports = ['7400', '7401', '7402', '7403', '7480', '7481', '7500', '7501', '7502', '7503']
    this.withPorts = (given) =>
      given.replace(/(?<=127\.0\.0\.1:)\d+/g, (port) => firstPort + ports.indexOf(port))
    Object.assign(this, { t, project, blocks: blocksOf(text, 'sh'), code: blocksOf(text, 'js') })
  }

  next() {
    return this.blocks.shift()
  }

  async run(commands = this.next()) {
    const { ended } = openTerminal(this.t, this.project, this.withPorts(commands))
    const { out, err } = await soon(ended, commands)
    this.t.notMatch(err, /^(hotpair|curl|sh):/m)
    return out
  }

  start(id) {
    this.#starts[id] ??= this.next()
    this.members[id] = openTerminal(this.t, this.project, this.#starts[id])
  }

  async restart(...ids) {
    for (const id of ids) await this.members[id].interrupt()
    for (const id of ids) this.start(id)
  }

  /** A person takes longer to change terminals than the members take to pair. */
  async untilReady() {
    for (const url of ['http://127.0.0.1:7480/readyz', 'http://127.0.0.1:7481/readyz'])
      await eventually(async () => (await fetch(this.withPorts(url))).ok, url, {
        retryErrors: true,
      })
  }
}

export async function followTutorial(t, project, tarball) {
  const reader = new Reader(t, project, await freePorts(10, []))
  const [service, changedLine] = reader.code
  rmSync(project.path('package.json'))
  await project.run('sh', '-ec', fromTarball(reader.next(), tarball))
  project.folder = project.path('booking')
  project.write('booking.mjs', service)
  await (await openDev(t, project, reader.next())).terminal.interrupt()

  await reader.run()
  for (const id of ['a', 'b']) {
    const settings = reader.withPorts(readFileSync(project.path(`local/${id}.jsonc`), 'utf8'))
    project.write(
      `local/${id}.jsonc`,
      settings.replace('"arbiter": "none",', `$& "windowMs": ${timing.windowMs},`),
    )
    reader.start(id)
  }
  await reader.untilReady()
  const status = await reader.run()
  t.match(status, '{"result":{"booked":true}}')
  for (const { out } of Object.values(reader.members)) t.notMatch(out, 'ERR_HOTPAIR')
  await reader.run()

  const killed = await reader.run(reader.next().replace('PID', /^\s*pid\s+(\d+)/m.exec(status)[1]))
  t.equal(killed, '{"result":{"booked":true}}\n{"result":{"booked":false,"owner":"alice"}}\n')
  reader.start('a')
  await reader.run()
  await reader.restart('a', 'b')
  await reader.untilReady()
  t.equal(await reader.run(), '{"result":1}\n')

  project.write('booking.mjs', service.replace('      return { booked: true }', changedLine))
  const [before, after] = reader.next().split('# Restart b now.')
  await reader.run(before)
  await reader.restart('b')
  t.match(await reader.run(after), /\{"result":\{"booked":true\}\}\nOK /)
  await reader.restart('a')
  t.match(await reader.run(), '{"result":{"booked":true,"taken":3}}')
  t.same(reader.blocks, [], 'every block was run')
}
