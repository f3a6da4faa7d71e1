/**
 * The steps of a plain seed whose faults outlast the bound of S9, and leave enough parties to serve.
 * They begin and end in a settled pair.
 */

import { boundOf, restoreMsOf } from '../check/availability.js'
import { streamOf } from '../random.js'
import type { Settings } from '../settings.js'
import { Dice } from '../storage/dice.js'
import type { Step } from './script.js'
import { parseStep } from './step-line.js'

/** Returns lines of a scenario, of which the last begins a fault of `ms`. */
type Outage = (dice: Dice, ms: number, settings: Settings) => string[]

const sickJoiner: Outage = (dice, ms, { linkDelayMs, windowMs, hasFolder }) => {
  const phase = dice.oneOf('solo', 'pairing', 'pairing', 'paired')
  const fault = dice.oneOf('block', 'block', 'stop', hasFolder ? 'disk-down' : 'block')
  return [
    'after 0 kill standby for 20 if spare',
    'after 15 feed 10',
    `after 0 seek standby is loading within ${4 * windowMs}`,
    `after 0 seek primary is ${phase} within ${4 * windowMs}`,
    `after ${dice.upTo(0, 0, 2, 10) * linkDelayMs} ${fault} standby for ${ms}`,
  ]
}

const oneParty: Outage = (dice, ms, settings) => {
  const who = victimOf(dice, settings)
  const verb = dice.oneOf('kill', 'both-kill', 'close', 'stop', 'block')
  const cut = `after 0 cut ${dice.oneOf('a', 'b', 'both')} for ${ms}`
  return dice.oneOf(
    [`after 0 ${verb} ${who} for ${ms} if spare`],
    [`after 0 ${verb} ${who} for ${ms} if spare`],
    [`after 0 arbiter-gone both for ${ms}`],
    [`after 0 arbiter-gone ${who} for ${ms}`, cut],
    [cut],
  )
}

const restartWithoutArbiter: Outage = (dice, ms, settings) => {
  const [leadMs, downMs] = [dice.oneOf(0, 1_200, 1_200) + dice.upTo(0, 700), dice.upTo(20, 300)]
  const verb = dice.oneOf('kill', 'both-kill', 'close')
  return [
    `after 0 arbiter-gone both for ${leadMs + downMs + ms}`,
    `after ${leadMs} ${verb} ${victimOf(dice, settings)} for ${downMs}`,
  ]
}

const lostRecord: Outage = (dice, ms, settings) => [
  'after 0 arbiter-forgets',
  `after ${restoreMsOf(settings)} rest`,
  ...oneParty(dice, ms, settings),
]

/** A standby that diverges gives up its place, so its primary may hold the last copy. */
function victimOf(dice: Dice, { diverges }: Settings): string {
  return diverges > 0 ? 'standby' : dice.oneOf('primary', 'standby')
}

export function outagesOf(settings: Settings): Step[] {
  const dice = new Dice(streamOf(settings.seed, 'outages'))
  const withArbiter = settings.hasArbiter
    ? [oneParty, oneParty, restartWithoutArbiter, lostRecord]
    : []
  const outage = dice.oneOf(sickJoiner, ...withArbiter)
  const arbiterMs =
    outage === sickJoiner ? 0 : 1.5 * settings.arbiterTimeoutMs + 3 * settings.windowMs
  const ms = boundOf(settings) + 2 * settings.windowMs + arbiterMs
  return [
    'after 0 feed 5',
    `after ${dice.upTo(5)} rest`,
    ...outage(dice, ms, settings),
    'after 0 feed 5',
    `after ${1.5 * settings.windowMs} feed 5`,
    'after 0 heal',
  ].map((line) => parseStep(line))
}
