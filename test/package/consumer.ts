/** A user's project outside the checkout, into which the tests install hotpair. */
import { execFile, execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

export const root = fileURLToPath(new URL('../../../', import.meta.url))
const scratch = fs.mkdtempSync(join(tmpdir(), 'hp-package-'))
process.on('exit', () => fs.rmSync(scratch, { recursive: true, force: true }))

/** What `npm run` adds to the environment would let a child npm find this checkout. */
const userEnv = {
  ...Object.fromEntries(
    Object.entries(process.env).filter(
      ([name]) => !/^npm_(?!config_)|^npm_config_local_prefix$/.test(name),
    ),
  ),
  PATH: process.env['PATH']
    .split(':')
    .filter((folder) => !folder.includes('node_modules'))
    .join(':'),
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
}

export class Project {
  folder = fs.mkdtempSync(join(scratch, 'project-'))
  env = { ...userEnv }

  constructor() {
    this.write('package.json', '{ "name": "app", "private": true }')
  }

  path(name) {
    return join(this.folder, name)
  }

  write(name, content) {
    fs.writeFileSync(this.path(name), content)
    return this.path(name)
  }

  /** Resolves with standard output; rejects if the command fails. */
  async run(command, ...args) {
    const options = { cwd: this.folder, env: this.env, maxBuffer: 2 ** 26 }
    return (await promisify(execFile)(command, args, options)).stdout
  }

  /** Leaves only node, npm and sh on the path. */
  withoutCompiler(node = process.execPath) {
    const bin = fs.mkdtempSync(join(scratch, 'bin-'))
    fs.symlinkSync(node, join(bin, 'node'))
    for (const name of ['npm', 'npx', 'sh']) {
      fs.symlinkSync(String(execFileSync('which', [name])).trim(), join(bin, name))
    }
    this.env.PATH = bin
    // Some tools put node's own folder, often /usr/bin, back on the path.
    this.env.CXX = 'false'
    return this
  }

  /** Saves the example that uses `openMember` directly. */
  quickStart() {
    return this.write(
      'quick-start.mjs',
      fs.readFileSync(join(root, 'build-dev/examples/quick-start.js')),
    )
  }
}

/** Packs the built checkout. Scripts are off, because other tests are using that build. */
export async function pack() {
  const project = new Project()
  const [{ filename, files }] = JSON.parse(
    await project.run('npm', 'pack', root, '--json', '--ignore-scripts'),
  )
  return { tarball: project.path(filename), files: files.map(({ path }) => path) }
}

/** Installs a tool from the registry and returns the path of one of its files. */
export async function installTool(spec, file) {
  const project = new Project()
  // --force: it may be for another processor.
  await project.run('npm', 'install', '--force', '--ignore-scripts', spec)
  return project.path(`node_modules/${file}`)
}

/** A git repository with the sources of the working tree, committed or not, and nothing built. */
export async function copyRepository() {
  const copy = new Project()
  const listed = await copy.run('git', '-C', root, 'ls-files', '-co', '--exclude-standard')
  for (const name of listed.trim().split('\n')) {
    if (fs.existsSync(join(root, name))) fs.cpSync(join(root, name), copy.path(name))
  }
  await copy.run('git', 'init')
  await copy.run('git', 'add', '.')
  const settings = ['user.name=test', 'user.email=test@example.invalid', 'commit.gpgsign=false']
  await copy.run('git', ...settings.flatMap((each) => ['-c', each]), 'commit', '-m', 'Test')
  return copy
}
