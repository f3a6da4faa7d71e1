/**
 * The heap against a sorted list, whatever is put in, taken out and dropped.
 */

import t from 'tap'
import { Heap } from '#lib/util/heap.js'
import { fc } from '../support/fast-check.js'

type Operation = { readonly push: number } | 'shift' | 'drop odd ones' | 'clear'

const operations = fc.array(
  fc.oneof(
    { weight: 6, arbitrary: fc.record({ push: fc.integer({ min: 0, max: 50 }) }) },
    { weight: 3, arbitrary: fc.constant<Operation>('shift') },
    { weight: 1, arbitrary: fc.constantFrom<Operation>('drop odd ones', 'clear') },
  ),
  { maxLength: 200, size: 'max' },
)

const isEven = (value: number) => value % 2 === 0

t.test('the minimum comes first, whatever came and went before', async () => {
  await fc.assert(
    fc.property(operations, (all) => {
      const heap = new Heap<number>((one, other) => one < other)
      let list: number[] = []
      for (const operation of all) {
        if (operation === 'shift') {
          if (heap.shift() !== list.shift()) return false
        } else if (operation === 'clear') {
          heap.clear()
          list = []
        } else if (operation === 'drop odd ones') {
          heap.filter(isEven)
          list = list.filter(isEven)
        } else {
          heap.push(operation.push)
          list = [...list, operation.push].sort((one, other) => one - other)
        }
        if (heap.first !== list[0] || heap.length !== list.length) return false
      }
      return list.every((value) => heap.shift() === value) && heap.length === 0
    }),
  )
})
