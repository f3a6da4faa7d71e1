// suite: full, computing
/** Compiles each C++ header, which takes too long for `npm run lint`. */
import t from 'tap'
import { assertRule } from './assert-rule.js'
import { headersStandAlone } from './headers.js'
import { projectSources } from './tree.js'

t.setTimeout(300_000)
assertRule(headersStandAlone, projectSources())
