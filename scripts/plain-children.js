/**
 * Loaded into each test by tap (.taprc): what a test starts runs as it does at a user's, without
 * tap's own loader, with which a process takes three times as long to begin, and uncovered.
 */
import processOnSpawn from 'process-on-spawn'

const loader = /"?--import=\S*@tapjs\/processinfo\S*/

processOnSpawn.addListener((child) => {
  const { NODE_OPTIONS: options = '', ...env } = child.env
  const own = options.replace(loader, '').trim()
  child.env = own === '' ? env : { ...env, NODE_OPTIONS: own }
})
