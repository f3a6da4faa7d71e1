/** Unfinished work that a comment mentions must name its issue. */
import { isNative, isScript, lineAt, type Rule } from './source.js'

const openEnds = /\b(?:TODO|FIXME|XXX|HACK)\b(?!\(#\d+\):)/g

export const openEndsHaveAnIssue: Rule = {
  name: 'what is left to do has an issue, and in lib/core/ nothing is',
  refuses: [
    { 'lib/peer/link.ts': '// TODO: later' },
    { 'native/base/a.hpp': '// FIXME' },
    { 'lib/core/step.ts': '// TODO(#12): later' },
  ],
  accepts: [
    { 'lib/peer/link.ts': '// TODO(#12): later' },
    { 'scripts/tap-ci.js': 'const skipped = /# (SKIP|TODO)/.test(line)' },
  ],
  check: (sources) =>
    sources
      .filter(({ path }) => isNative(path) || isScript(path))
      .flatMap((source) => {
        const wrong = source.path.startsWith('lib/core/') ? /\b(?:TODO|FIXME)\b/g : openEnds
        const isInComment = (at: number) => source.uncommented[at] === ' '
        return [...source.text.matchAll(wrong)]
          .filter(({ index }) => isInComment(index))
          .map((found) => ({
            path: source.path,
            line: lineAt(source.text, found.index),
            says: `'${found[0]}' has no issue; do it, or write TODO(#number): and what is missing`,
          }))
      }),
}
