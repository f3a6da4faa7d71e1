/** The judge of the fault tests finds each kind of violation. */

import t from 'tap'
import { violations } from './ledger.js'

const x = { id: 'x', began: 1, ended: 2, value: 1 }
const y = { id: 'y', began: 3, ended: 4, value: 2 }
const failed = { id: 'y', began: 3, ended: 4, code: 'ERR', outcome: 'not-executed' }
const query = (value, began = 5) => ({ began, ended: began + 0.5, value })

t.same(violations([x, y, query(2)], ['x', 'y']), [])
t.same(violations([x, { ...failed, outcome: 'unknown' }], ['x', 'y'], { mayFail: true }), [])

for (const [operations, ids, expected] of [
  [[x, y], ['x', 'y', 'y'], /twice/],
  [[x, y], ['x'], /where it is not/],
  [[x], ['x', 'z'], /never called/],
  [[x, { id: 'y', began: 3 }], ['x'], /unanswered/],
  [[x, failed], ['x'], /failed/],
  [[x, failed], ['x', 'y'], /not executed/],
  [[x, y, query(1)], ['x', 'y'], /stale/],
  [
    [
      { ...x, value: 2 },
      { ...y, value: 1 },
    ],
    ['y', 'x'],
    /stale/,
  ],
  [[x, query(2, 2.2), y], ['x', 'y'], /before that call/],
]) {
  t.match(violations(operations, ids).join(), expected)
}
