/** fast-check with a seed, so that a commit always has the same result. Fuzzing draws a new one. */
// biome-ignore lint/style/noRestrictedImports: this is the one place.
import * as fc from 'fast-check'

const { FUZZ_SECONDS, FUZZ_SEED = FUZZ_SECONDS ? Date.now() : 1 } = process.env
fc.configureGlobal({ seed: Number(FUZZ_SEED) })

export { fc }
