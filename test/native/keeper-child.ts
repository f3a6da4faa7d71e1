/** Starts a keeper, prints its process ID, and then does what each line of stdin says. */

import { connect } from 'node:net'
import { createInterface } from 'node:readline'
import { Keeper } from '#lib/member/keeper.js'

const keeper = Keeper.acquire()
const held: unknown[] = []

const actions: Record<string, (argument: string) => unknown> = {
  throw() {
    throw new Error('planned')
  },
  exit: () => process.exit(3),
  exhaustHeap() {
    for (;;) held.push(new Array(100_000).fill(0))
  },
  connect(port) {
    held.push(Buffer.alloc(64 * 1_048_576, 1))
    connect(Number(port), '127.0.0.1')
  },
  setuid: (uid) => process.setuid?.(Number(uid)),
  pid: () => process.stdout.write(`${keeper.status.pid}\n`),
}

actions['pid']?.('')
createInterface({ input: process.stdin }).on('line', (line) => {
  const [name = '', argument = ''] = line.split(' ')
  actions[name]?.(argument)
})
