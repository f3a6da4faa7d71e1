/**
 * The journal of every incarnation replays to the same result, through deaths, takeovers,
 * switchovers, broken links, state transfers and split brain.
 */

import t from 'tap'
import type { PlainApp } from '#lib/api/options.js'
import type { MemberId } from '#lib/util/branded.js'
import { type MemoryJournal, memoryJournal, played, stepsIn } from '../replay/journaled.js'
import { limits, Play, windowMs } from './play.js'

interface State {
  total: number
  readonly seen: Map<string, number>
}

const app: PlainApp<State> = {
  init: () => ({ total: 0, seen: new Map() }),
  process(state, { data, timer }, ctx) {
    const [number = '', text = ''] = Buffer.from(data).toString().split(':')
    state.total += Number(number) + ctx.random()
    state.seen.set(timer ?? text, ctx.now)
    if (text === 'set') ctx.setTimer(`timer ${Number(number) % 5}`, 20, data)
    if (text === 'throw') throw new Error('as reported')
    ctx.send(Buffer.from(`${state.total}`), { channel: text.slice(0, 2) || 'timers' })
    // As a program that decodes in place: the journal has what arrived.
    data.fill(0)
  },
  deliver: () => {},
}

const runs = 40
const ids = ['a', 'b'] as const

/** Both become primary and accept different inputs, then they reconnect. */
async function apart(play: Play<State>): Promise<void> {
  await play.whole()
  for (const id of ids) play.pair.cutFrom(id)
  while (!ids.every((id) => play.pair.member(id)?.role === 'primary')) await play.run(10)
  for (let fed = 0; fed < 5; fed += 1) play.feed('some')
  await play.run(windowMs)
  for (const id of ids) play.pair.heal(id)
}

/** What happens to a pair, `random` being below 1. */
async function happen(play: Play<State>, random: () => number): Promise<void> {
  const any = (): MemberId => (random() < 0.5 ? 'a' : 'b')
  for (let step = 0; step < 60; step += 1) {
    const kind = random()
    if (kind < 0.8) {
      const texts = ['set', 'throw', 'some', 'other', 'text']
      for (let fed = random() * 20; fed > 0; fed -= 1) {
        play.feed(texts[Math.floor(random() * texts.length)])
      }
    } else if (kind < 0.86) play.pair.kill(any())
    else if (kind < 0.9) play.pair.breakLink()
    else if (kind < 0.94) play.pair.primary?.switchover(50)
    else if (kind < 0.95) await apart(play)
    else await play.whole()
    await play.run(random() * 30)
  }
}

interface Written extends MemoryJournal {
  readonly files: () => readonly Uint8Array[]
}

/** A pair whose members write journals, in the order in which they were started. */
function journaledPlay(seed: number, maxBytes: number, onOrphaned = (_: MemberId) => {}) {
  const journals: Written[] = []
  const journal = () => {
    const memory = memoryJournal(play.clock, { maxBytes, files: 100, bounds: limits })
    journals.push({ ...memory, files: () => [...memory.disk.files.values()] })
    return memory.journal
  }
  const play: Play<State> = new Play({
    ...{ seed, app: () => app, onLoss: 'go', wraps: { journal } },
    onOrphaned: ({ id }) => onOrphaned(id),
  })
  return { play, journals }
}

t.test('the journals of both members replay identically after any faults', async (t) => {
  let frames = 0
  let reunions = 0
  for (let seed = 1; seed <= runs; seed += 1) {
    const { play, journals } = journaledPlay(seed, 8_000, () => {
      reunions += 1
    })
    await play.whole()
    await happen(play, play.random)
    await play.whole()
    for (const { files, errors } of journals) {
      t.strictSame(errors, [])
      for (const file of files()) {
        const { mismatch: departure, position: at } = played(app, file, limits)
        if (departure !== undefined) t.fail(`seed ${seed}`, { departure })
        frames += at
      }
    }
  }
  t.ok(frames > 500 * runs, `${frames} frames`)
  t.ok(reunions > runs / 4, `${reunions} split brains were resolved`)
})

t.test('losing a split brain ends a journal segment, and the new state starts one', async (t) => {
  const gaveWay: MemberId[] = []
  const { play, journals } = journaledPlay(3, 1_000_000, (id) => gaveWay.push(id))
  await play.whole()
  play.feed('some')
  await play.run(20)
  await apart(play)
  await play.whole()
  play.feed('text')
  await play.run(100)
  const [loser = 'a'] = gaveWay
  t.equal(gaveWay.length, 1)
  const [[file = new Uint8Array(0)] = []] = journals
    .filter((_, index) => ids[index] === loser)
    .map(({ files }) => files())
  const places = stepsIn(file).flatMap((step) => {
    if (step.type === 'rename') return []
    return [step.type === 'frame' ? step.frame.frameNo : `${step.state} behind ${step.frameNo}`]
  })
  const { frameNo = 0 } = play.pair.member(loser)?.server.current ?? {}
  t.equal(places.at(0), 'image behind 0')
  t.same(places.slice(-2), [`image behind ${frameNo - 1}`, frameNo])
  t.ok(places.length > 6, 'the lost frames are in the earlier segment')
  const player = played(app, file, limits)
  t.equal(player.mismatch, undefined)
  t.same(
    player.stateAndTimers[0],
    play.state(play.pair.member(loser)),
    'it ends with the current state',
  )
})
