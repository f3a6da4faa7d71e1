// suite: full
/** Steps 6 and 7 of the tutorial, as printed. Each host has its own network and its own /srv. */

import { readFileSync } from 'node:fs'
import t from 'tap'
import { startProcess } from '../support/processes.js'
import { eventually, soon } from '../support/timing.js'
import { Project, pack, root } from './consumer.js'
import { blocksOf } from './manual.js'

t.setTimeout(600_000)

/** The namespaces last as long as their first process. */
async function createHost(t, { env }) {
  const setup =
    'mount -t tmpfs -o mode=755 none /srv; mkdir /srv/booking; ip link set lo up; echo up; exec cat'
  const holder = startProcess(
    t,
    ['unshare', '--net', '--mount', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec', setup],
    { env },
  )
  await eventually(() => holder.out, 'the host')
  const { pid } = holder.child
  const enter = [
    'nsenter',
    '-t',
    `${pid}`,
    '--net',
    '--mount',
    `--pid=/proc/${pid}/ns/pid_for_children`,
  ]
  const start = (commands) =>
    startProcess(t, [...enter, 'sh', '-ec', `cd /srv/booking\n${commands}`], { env })
  const run = async (commands, input = '') => {
    const { child, ended } = start(commands)
    child.stdin.end(input)
    const { code, out, err } = await soon(ended, commands)
    if (code !== 0) throw new Error(`${commands}: ${out}${err}`)
    return out
  }
  return { pid, start, run, folder: `/proc/${pid}/root/srv/booking` }
}

const skip = process.getuid() !== 0 && 'needs root'

t.test(
  'the pair runs on two hosts with a witness, and survives the loss of one',
  { skip },
  async (t) => {
    const [local, text] = readFileSync(`${root}docs/TUTORIAL.md`, 'utf8').split('\n## 6. ')
    const blocks = blocksOf(text, 'sh')
    const project = new Project()
    await project.run('npm', 'install', (await pack()).tarball, 'zod')
    project.write('booking.mjs', blocksOf(local, 'js')[0])
    const [network, a, b, witness] = await Promise.all(
      [0, 1, 2, 3].map(() => createHost(t, project)),
    )
    const ip = (line) =>
      project.run('nsenter', '-t', `${network.pid}`, '--net', 'ip', ...line.split(' '))
    await ip('link add switch up type bridge')
    for (const [at, host] of [a, b, witness].entries()) {
      await ip(`link add port${at} up master switch type veth peer name eth0 netns ${host.pid}`)
      await host.run(`ip address add 10.0.0.${at + 1}/24 dev eth0; ip link set eth0 up`)
    }

    await project.run('cp', '-a', '.', a.folder)
    await a.run(blocks.shift())
    const [, sync, copies] = /also replace `(.+?)` with `(.+?)`/.exec(text)
    for (const file of ['prod/a.jsonc', 'prod/b.jsonc']) {
      const settings = await a.run(`cat ${file}`)
      await a.run(
        `cat >${file}`,
        settings.replace('"arbiter": "none",', blocksOf(text, 'jsonc')[0]).replace(sync, copies),
      )
    }
    await a.run('cat >prod/witness.json', blocksOf(text, 'json')[0])
    await a.run(blocks.shift())
    for (const host of [b, witness]) await project.run('cp', '-a', `${a.folder}/.`, host.folder)
    for (const host of [witness, a, b]) host.start(blocks.shift())
    const status = () =>
      eventually(() => a.run('npx hotpair status --config prod/a.jsonc'), 'OK', {
        retryErrors: true,
      })
    await status()
    t.match(await a.run(blocks.shift()), '{"result":{"booked":true}}')

    await status()
    await a.run(blocks.shift())
    t.match(await status(), 'a is primary')
    await ip('link set port0 down')
    t.equal(await b.run(blocks.shift()), '{"result":1}\n')
    t.match(
      await b.run('npx hotpair status --config prod/b.jsonc --json || true'),
      /"at": ?"witness"/,
    )
    await ip('link set port0 up')
    t.match(await status(), 'b is primary, a can take over')
    t.same(blocks, [], 'every block was run')
  },
)
