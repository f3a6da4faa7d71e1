/**
 * Skips a build step whose inputs and output are unchanged.
 *
 * npm runs `prepare` for every install, pack and `npx hotpair`, and twice for a git dependency.
 * Contents are compared rather than timestamps, which a checkout or a copy changes.
 */
import { createHash } from 'node:crypto'
import fs from 'node:fs'
import { join, resolve } from 'node:path'
import { root } from './command.js'

/**
 * @typedef {object} Step
 * @property {string} name
 * @property {readonly string[]} inputs Files and folders, relative to the repository root.
 * @property {string} output The file or folder that `build` writes; removed before each build.
 * @property {() => void} build
 */

const stamps = join(root, '.cache/stamps')

/** @type {(step: Step) => boolean} */
export const isCurrent = ({ name, inputs, output }) =>
  fs.existsSync(join(stamps, name)) &&
  fs.readFileSync(join(stamps, name), 'utf8') === digest(inputs) + digest([output])

/**
 * @param {Step} step
 * @returns {void}
 */
export function update(step) {
  if (isCurrent(step)) return
  // Standard output belongs to the caller: `npm pack --json` prints its result there.
  console.error(`building ${step.name}`)
  // Read first, so that an edit made during the build causes another build.
  const inputs = digest(step.inputs)
  fs.rmSync(resolve(root, step.output), { recursive: true, force: true })
  step.build()
  fs.mkdirSync(stamps, { recursive: true })
  fs.writeFileSync(join(stamps, step.name), inputs + digest([step.output]))
}

/**
 * @param {readonly string[]} paths
 * @returns {string}
 */
export function digest(paths) {
  const hash = createHash('sha256')
  for (const path of paths.flatMap(filesUnder)) {
    hash.update(`\0${path}\0`).update(fs.readFileSync(resolve(root, path)))
  }
  return hash.digest('hex')
}

/**
 * @param {string} path
 * @returns {string[]}
 */
function filesUnder(path) {
  const stats = fs.statSync(resolve(root, path), { throwIfNoEntry: false })
  if (!stats?.isDirectory()) return stats ? [path] : []
  const names = fs.readdirSync(resolve(root, path)).sort()
  return names.flatMap((name) => filesUnder(join(path, name)))
}
