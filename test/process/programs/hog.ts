/**
 * Keeps one CPU busy, for tests of a busy machine. With the argument `memory`, it also allocates,
 * touches and frees memory continuously. Exits with its parent.
 */

/** What is taken at once: some 16,000 pages that the kernel has to find and clear. */
const gulpBytes = 67_108_864

const parent = process.ppid
const isGreedy = process.argv[2] === 'memory'
let sum = 0
while (process.ppid === parent) {
  if (isGreedy) sum += Buffer.alloc(gulpBytes, 1).length
  for (let index = 0; index < 1e6; index++) sum += index
}
process.exit(sum > 0 ? 0 : 1)
