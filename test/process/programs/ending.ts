/**
 * Brings a pair in one process to a given stage, then ends the process in a given way.
 *
 * Both members run in this thread, or in a worker thread if the ending is a worker's. At the stage,
 * it prints 'ready' and both roles. It cleans nothing up, because that is what is tested.
 *
 *     node ending.js STAGE ENDING PORT
 */

import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { type App, type Member, openMember } from 'hotpair'
import { timing } from '../../support/timing.js'

const [, , stage = '', ending = '', port = ''] = isMainThread ? process.argv : workerData

interface Ballast {
  readonly texts: string[]
}

// 32 MiB of strings make hundreds of chunks, so the state transfer spans many event loop turns.
function ballast(): Ballast {
  const count = stage === 'load' ? 32 : 0
  return { texts: Array.from({ length: count }, (_, index) => `${index}`.padEnd(1_048_576)) }
}

const app: App<Ballast> = {
  init: ballast,
  process: (_, frame, ctx) => ctx.send(frame.data),
  // Never confirmed, so that a delivery is under way whenever the end comes; but where the first
  // primary is to leave, what it has delivered would hold it back.
  deliver: (_, { signal }) =>
    stage === 'takeover'
      ? undefined
      : new Promise((_, reject) => signal.addEventListener('abort', reject)),
}

function open(member: 'a' | 'b'): Promise<Member<Ballast>> {
  const first = Number(port)
  const members = { a: `127.0.0.1:${first}`, b: `127.0.0.1:${first + 2}` }
  return openMember({ pair: 'ending', member, members, arbiter: 'none', ...timing, app })
}

function ready(...members: Member<Ballast>[]): void {
  process.stdout.write(`ready: ${members.map(({ role }) => role).join(', ')}\n`)
  switch (ending) {
    case 'exit':
      return process.exit(7)
    case 'throw':
      queueMicrotask(() => {
        throw new Error('thrown on purpose')
      })
      return
    case 'worker-terminate':
    case 'worker-exit':
      return parentPort?.postMessage('ready')
  }
}

/** Loading and connected: the state transfer has been requested and follows in the next turns. */
function whenLoading(member: Member<Ballast>, then: () => void): void {
  let isLinked = false
  let isDone = false
  const check = () => {
    if (!isLinked || isDone || member.role !== 'loading') return
    isDone = true
    setImmediate(then)
  }
  member.on('role', check)
  member.on('link', ({ up }) => {
    isLinked = up
    check()
  })
}

async function live(): Promise<void> {
  const a = await open('a')
  if (stage === 'open') return ready(a)
  await a.force()
  void a.receive(Buffer.from('x'), { source: 's', seq: 1 })
  const b = await open('b')
  const both = () => ready(a, b)
  if (stage === 'load') return whenLoading(b, both)
  await Promise.all([a.until('paired'), b.until('standby')])
  // Until then close() would wait for the standby.
  while (a.status().peer?.role !== 'standby') await new Promise(setImmediate)
  for (const member of [a, b]) member.on('fault', () => {})
  if (stage === 'takeover') b.on('takeover', both)
  if (stage === 'takeover' || stage === 'close') void a.close()
  if (stage === 'close') void b.close()
  if (stage === 'closed') await Promise.all([a.close(), b.close()])
  if (stage !== 'takeover') both()
}

function keepInWorker(): void {
  const worker = new Worker(new URL(import.meta.url), { workerData: process.argv })
  worker.once('message', () => {
    if (ending === 'worker-exit') process.exit(7)
    void worker.terminate().then((code) => process.stdout.write(`terminated ${code}\n`))
  })
}

if (isMainThread && ending.startsWith('worker')) keepInWorker()
else await live()
