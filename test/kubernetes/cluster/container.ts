/** Runs a command from an image as process 1, without privileges and on a read-only root. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { imageNode, path, quote } from './host.js'
import type { Image } from './image.js'

export interface Mount {
  readonly source: string
  readonly target: string
  readonly isReadOnly?: boolean
}

export interface ContainerOptions {
  readonly image: Image
  readonly command: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** `uid:gid` */
  readonly user: string
  readonly mounts: readonly Mount[]
  /** From `Network.addHost`. */
  readonly ip: string
  /** The content of files in /etc. */
  readonly etc: Readonly<Record<string, string>>
  /** The file to append the output to. */
  readonly log: string
}

const system: readonly Mount[] = ['/usr', imageNode, '/etc/ld.so.cache', '/dev/null'].map(
  (source) => ({ source, target: source, isReadOnly: source !== '/dev/null' }),
)

export class Container {
  /** Resolves with the exit code, or null after a signal. */
  readonly exited: Promise<number | null>
  hasExited = false
  readonly #options: ContainerOptions
  #pid: number

  static async start(options: ContainerOptions): Promise<Container> {
    const log = fs.openSync(options.log, 'a')
    const unshare = ['unshare', '--mount', '--pid', '--fork', 'sh', '-ec', setupScript(options)]
    const child = spawn('nsenter', [`--net=/run/netns/${options.ip}`, ...unshare], {
      stdio: ['ignore', log, log, 'pipe'],
    })
    fs.closeSync(log)
    const container = new Container(options, child)
    await once(child.stdio[3], 'data')
    const children = fs.readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8')
    container.#pid = Number.parseInt(children, 10)
    return container
  }

  private constructor(options: ContainerOptions, child: ChildProcess) {
    this.#options = options
    this.exited = once(child, 'exit').then(([code]) => {
      this.hasExited = true
      return code
    })
  }

  kill(signal: NodeJS.Signals = 'SIGKILL'): void {
    if (fs.existsSync(`/proc/${this.#pid}`)) process.kill(this.#pid, signal)
  }

  /** Sends SIGTERM, and SIGKILL after `graceMs`. */
  stop(graceMs: number): Promise<number | null> {
    this.kill('SIGTERM')
    const timer = setTimeout(() => this.kill(), graceMs)
    return this.exited.finally(() => clearTimeout(timer))
  }

  /** Starts another process in the container. */
  exec(command: readonly string[]): ChildProcess {
    const enter = ['--target', String(this.#pid), '--mount', '--pid', '--net', '--root']
    return spawn('nsenter', [...enter, ...unprivileged(this.#options, command)])
  }
}

function unprivileged({ image, user, env }: ContainerOptions, command: readonly string[]) {
  const [uid, gid] = user.split(':')
  const variables = Object.entries({ ...image.env, ...env }).map((each) => each.join('='))
  return [
    ...['/usr/bin/setpriv', '--reuid', uid, '--regid', gid, '--clear-groups', '--no-new-privs'],
    ...['/usr/bin/env', '-i', '-C', image.workdir, ...variables, ...command],
  ]
}

/** Mounts the container's root, writes a line to descriptor 3, and runs the command. */
function setupScript(options: ContainerOptions): string {
  const { image, etc, command } = options
  const layer = fs.mkdtempSync(path('layer-'))
  const root = fs.mkdtempSync(path('root-'))
  const mounts = [...system, ...options.mounts]
  fs.chmodSync(layer, 0o755)
  for (const name of ['proc', 'etc']) fs.mkdirSync(join(layer, name))
  for (const [name, text] of Object.entries(etc)) fs.writeFileSync(join(layer, 'etc', name), text)
  for (const { source, target } of mounts) {
    const isFolder = fs.statSync(source).isDirectory()
    fs.mkdirSync(join(layer, isFolder ? target : dirname(target)), { recursive: true })
    if (!isFolder) fs.writeFileSync(join(layer, target), '')
  }
  return [
    `mount -t overlay -o lowerdir=${layer}:${image.root} overlay ${root}`,
    `mount -t proc proc ${root}/proc`,
    ...mounts.map(
      ({ source, target, isReadOnly }) =>
        `mount --bind -o ${isReadOnly ? 'ro' : 'rw'} ${source} ${root}${target}`,
    ),
    'echo >&3',
    `exec chroot ${root} ${unprivileged(options, command).map(quote).join(' ')} 3>&-`,
  ].join('\n')
}
