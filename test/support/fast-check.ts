/**
 * fast-check with a seed, so that a commit always has the same result. Fuzzing draws a new one.
 * `assert` and `sample` must be awaited.
 */

/** Version 5 needs `Iterator`, which Node.js 20 lacks. */
async function version4() {
  const former = await import('fast-check-4')
  return { ...former, property: former.asyncProperty, iterator: former.infiniteStream }
}

// biome-ignore lint/style/noRestrictedImports: this is the one place.
export const fc = 'Iterator' in globalThis ? await import('fast-check') : await version4()

export declare namespace fc {
  type Arbitrary<T> = import('fast-check').Arbitrary<T>
  type Parameters<T> = import('fast-check').Parameters<T>
}

const { FUZZ_SECONDS, FUZZ_SEED = FUZZ_SECONDS ? Date.now() : 1 } = process.env
fc.configureGlobal({ seed: Number(FUZZ_SEED) })
