/** Users' projects with the declaration files of a release or of this build, and a compiler for them. */

import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { API, type Project, type Snapshot } from 'typescript/sync'

const root = fileURLToPath(new URL('../../../..', import.meta.url))

/** The releases whose declaration files are kept. */
export const releases = readdirSync(join(root, 'test/kept')).flatMap(
  (name) => /^types-(.*)\.tar\.xz$/.exec(name)?.[1] ?? [],
)
/** The name of this build among the releases. */
export const current = 'current'

const compilerOptions = {
  strict: true,
  declaration: true,
  skipLibCheck: true,
  target: 'es2023',
  lib: ['es2023', 'esnext.disposable'],
  module: 'nodenext',
  types: ['node'],
}

/** The position of each line in the module that `add` writes. */
export function startsOf(lines: readonly string[]): number[] {
  const starts = [0]
  for (const [at, line] of lines.entries()) starts.push(starts[at] + line.length + 1)
  return starts.slice(0, -1)
}

export class Workspace {
  readonly #folder: string
  readonly #api: API
  #names = 0
  /** The last program, whose parsed files the next one shares. */
  #snapshot: Snapshot | undefined

  /** `folder` is empty. */
  constructor(folder: string) {
    this.#folder = folder
    // The declarations import @types/node and the optional peers.
    symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
    // The compiler inherits this. Collecting garbage less often saves processor time.
    process.env['GOGC'] ??= '400'
    this.#api = new API({ cwd: folder })
  }

  /** Copies the files, because the compiler can name any type behind a link. */
  install(version: string): void {
    const modules = join(this.#folder, version, 'node_modules')
    mkdirSync(modules, { recursive: true })
    if (version !== current) {
      execFileSync('tar', ['-xf', join(root, `test/kept/types-${version}.tar.xz`), '-C', modules])
      return
    }
    const published = readFileSync(join(root, 'dist/.npmignore'), 'utf8').match(/(?<=^!).*/gm) ?? []
    for (const path of published)
      cpSync(join(root, 'dist', path), join(modules, 'hotpair/dist', path))
    // The compiler reads only one of two packages with the same name and version.
    const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    this.write(
      current,
      'node_modules/hotpair/package.json',
      JSON.stringify({ ...manifest, version }),
    )
  }

  /** The import paths that have types. */
  entriesOf(version: string): string[] {
    const manifest = join(this.#folder, version, 'node_modules/hotpair/package.json')
    return Object.entries<{ types?: string }>(JSON.parse(readFileSync(manifest, 'utf8')).exports)
      .filter(([, { types }]) => types)
      .map(([path]) => join('hotpair', path))
  }

  /** Returns the file's path. The compiler notices no later change. */
  write(version: string, name: string, text: string): string {
    const path = join(this.#folder, version, name)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, text)
    return path
  }

  /** Writes a module under a new name. */
  add(version: string, lines: readonly string[]): string {
    return this.write(version, `${this.#names++}.mts`, lines.join('\n'))
  }

  /** Compiles these files, and no others, as one program. */
  compile<Result>(files: readonly string[], read: (project: Project) => Result): Result {
    const config = this.write(
      '.',
      `${this.#names++}.json`,
      JSON.stringify({ compilerOptions, files }),
    )
    const snapshot = this.#api.createSnapshot({ openProjects: [config] })
    this.#snapshot?.dispose()
    this.#snapshot = snapshot
    const project = snapshot.getConfiguredProject(config)
    if (!project) throw new Error(`the compiler has not opened ${config}`)
    return read(project)
  }

  close(): void {
    this.#api.close()
  }
}
