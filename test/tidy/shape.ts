/** Limits the length of C++ functions. Biome does the same for TypeScript. */
import { isNative, type Offence, type Rule, type Source } from './source.js'

const functionLimit = 70

const isNoFunction =
  /^\s*(?:}|#|\w+:$|(?:template.*>\s*)?(?:inline )?(?:namespace|class|struct|union|enum|extern)\b)/

/** Blocks as clang-format lays them out: each ends in a brace below the line that begins it. */
function longFunctions(source: Source): readonly Offence[] {
  const lines = source.code.split('\n')
  return lines.flatMap((line, end): Offence[] => {
    const margin = /^( {0,2})\}/.exec(line)?.[1]
    if (margin === undefined) return []
    const isAtMargin = (other: string) => /^\s*/.exec(other)?.[0] === margin && other.trim() !== ''
    const begin = lines
      .slice(0, end)
      .findLastIndex((other) => isAtMargin(other) && other[0] !== '#')
    const count = end - begin + 1
    if (begin < 0 || count <= functionLimit || isNoFunction.test(lines[begin] ?? '')) return []
    const says = `a function of ${count} lines, ${functionLimit} are the most; take a part out`
    return [{ path: source.path, line: begin + 1, says }]
  })
}

export const functionLength: Rule = {
  name: `a function in C++ has at most ${functionLimit} lines`,
  refuses: [
    { 'native/base/a.cpp': `int a(int b) {\n${'  ++b;\n'.repeat(70)}}\n` },
    { 'native/base/a.hpp': `class A {\n  int b() {\n${'    ++b;\n'.repeat(70)}  }\n};\n` },
  ],
  accepts: [
    { 'native/base/a.cpp': `int a(int b) {\n${'  ++b;\n'.repeat(60)}}\nint c() {\n}\n` },
    { 'native/base/a.hpp': `namespace x {\nclass A {\n${'  int b();\n'.repeat(90)}};\n}\n` },
  ],
  check: (sources) => sources.filter(({ path }) => isNative(path)).flatMap(longFunctions),
}
