import t from 'tap'
import { type Rule, type Source, sourcesOf } from './source.js'

/** Tests a rule against its own examples, then applies it to the project. */
export function assertRule(rule: Rule, project: readonly Source[]): void {
  t.test(rule.name, async (t) => {
    for (const files of rule.refuses) {
      t.not(rule.check(sourcesOf(files)).length, 0, `refuses ${JSON.stringify(files).slice(0, 80)}`)
    }
    for (const files of rule.accepts) t.same(rule.check(sourcesOf(files)), [])
    const offences = rule.check(project)
    for (const { path, line, says } of offences) {
      t.fail(`${path}:${line}: ${says}`, { diagnostic: false })
    }
    t.equal(offences.length, 0, 'the project keeps the rule')
  })
}
