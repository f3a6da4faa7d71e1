/**
 * Prints and parses scenario steps, such as `at 1200 kill primary for 300 if spare`. The grammar
 * has no defaults, and a parse error quotes the line.
 */

import type { Action, Condition, Step, What, Who } from './script.js'

const members: readonly Who[] = ['a', 'b', 'primary', 'standby', 'victim', 'other']
const roles: readonly What[] = [
  'primary',
  'solo',
  'pairing',
  'paired',
  'starting',
  'loading',
  'standby',
  'fenced',
  'stopped',
]
const conditions: readonly Condition[] = [
  'paired',
  'whole',
  'no primary',
  ...members.flatMap((who) => roles.map((what): Condition => `${who} is ${what}`)),
]
const ways: readonly (Who | 'both')[] = ['both', ...members]
const hows = ['down', 'stuck'] as const

export function printStep(step: Step): string {
  return `${step.when} ${round(step.ms)} ${printAction(step)}`
}

function printAction(action: Action): string {
  switch (action.do) {
    case 'feed':
      return `feed ${action.count}`
    case 'start':
      return `start ${action.who}`
    case 'unit-kill':
    case 'unit-cut':
      return `${action.do} ${action.who}${action.ifSpare ? ' if spare' : ''}`
    case 'kill':
    case 'both-kill':
    case 'close': {
      const down = action.forMs === undefined ? '' : ` for ${round(action.forMs)}`
      return `${action.do} ${action.who}${down}${action.ifSpare ? ' if spare' : ''}`
    }
    case 'stop':
    case 'block':
    case 'unit-stop':
      return `${action.do} ${action.who} for ${round(action.forMs)}${action.ifSpare ? ' if spare' : ''}`
    case 'slow':
      return `slow ${action.who} ${round(action.eachMs)} for ${round(action.forMs)}`
    case 'break':
    case 'arbiter-forgets':
    case 'heal':
    case 'rest':
      return action.do
    case 'cut':
    case 'reject':
    case 'disk-down':
    case 'arbiter-gone':
    case 'arbiter-late':
      return `${action.do} ${action.from} for ${round(action.forMs)}`
    case 'deaf':
      return `deaf ${action.who} for ${round(action.forMs)}`
    case 'receiver':
      return `receiver ${action.channel} ${action.how} for ${round(action.forMs)}`
    case 'switchover':
      return `switchover ${action.who} within ${round(action.withinMs)}`
    case 'powercut':
      return `powercut for ${round(action.forMs)}`
    case 'wall':
      return `wall ${action.who} ${round(action.byMs)}`
    case 'await':
    case 'seek':
      return `${action.do} ${action.until} within ${round(action.withinMs)}`
    case 'expect':
      return `expect ${action.isMeant ? '' : 'not '}${action.that}`
  }
}

/** Three decimals are enough to reproduce the moment of a step. */
function round(ms: number): number {
  return Math.round(ms * 1_000) / 1_000
}

/** `sweep`: what the letter T stands for. */
export function parseStep(line: string, sweep = 0): Step {
  const words = new Words(line, sweep)
  const when = words.oneOf(['at', 'after'] as const)
  const ms = words.number()
  const action = parseAction(words)
  words.end()
  return { when, ms, ...action }
}

function parseAction(words: Words): Action {
  const verb = words.next()
  switch (verb) {
    case 'feed':
      return { do: verb, count: words.number() }
    case 'start':
      return { do: verb, who: words.oneOf(members) }
    case 'unit-kill':
    case 'unit-cut':
      return { do: verb, who: words.oneOf(members), ifSpare: words.optional('if', 'spare') }
    case 'kill':
    case 'both-kill':
    case 'close':
      return {
        do: verb,
        who: words.oneOf(members),
        forMs: words.optional('for') ? words.number() : undefined,
        ifSpare: words.optional('if', 'spare'),
      }
    case 'stop':
    case 'block':
    case 'unit-stop': {
      const who = words.oneOf(members)
      return { do: verb, who, forMs: words.forMs(), ifSpare: words.optional('if', 'spare') }
    }
    case 'slow': {
      const who = words.oneOf(members)
      return { do: verb, who, eachMs: words.number(), forMs: words.forMs() }
    }
    case 'break':
    case 'arbiter-forgets':
    case 'heal':
    case 'rest':
      return { do: verb }
    case 'cut':
    case 'reject':
    case 'disk-down':
    case 'arbiter-gone':
    case 'arbiter-late':
      return { do: verb, from: words.oneOf(ways), forMs: words.forMs() }
    case 'deaf':
      return { do: verb, who: words.oneOf(members), forMs: words.forMs() }
    case 'receiver': {
      const channel = words.number()
      return { do: verb, channel, how: words.oneOf(hows), forMs: words.forMs() }
    }
    case 'switchover': {
      const who = words.oneOf(members)
      words.expect('within')
      return { do: verb, who, withinMs: words.number() }
    }
    case 'powercut':
      return { do: verb, forMs: words.forMs() }
    case 'wall':
      return { do: verb, who: words.oneOf(['a', 'b'] as const), byMs: words.number() }
    case 'await':
    case 'seek': {
      const until = words.condition('within')
      words.expect('within')
      return { do: verb, until, withinMs: words.number() }
    }
    case 'expect': {
      const isMeant = !words.optional('not')
      return { do: verb, that: words.condition(), isMeant }
    }
    default:
      throw words.fault(`unknown action: ${verb}`)
  }
}

/** The words of one line, taken one after the other. */
class Words {
  readonly #line: string
  readonly #words: string[]
  readonly #sweep: number

  constructor(line: string, sweep: number) {
    this.#line = line
    this.#sweep = sweep
    this.#words = line.trim().split(/\s+/)
  }

  next(): string {
    const word = this.#words.shift()
    if (word === undefined) throw this.fault('unexpected end of line')
    return word
  }

  number(): number {
    const word = this.next()
    // T, or a sum of it: T+5.
    const [base, plus] = word.startsWith('T') ? [this.#sweep, word.slice(1)] : [0, word]
    const value = base + Number(plus)
    if (Number.isNaN(value)) throw this.fault(`${word} is not a number`)
    return value
  }

  oneOf<Of extends string>(values: readonly Of[]): Of {
    const word = this.next()
    const found = values.find((value) => value === word)
    if (found === undefined) throw this.fault(`${word} is not one of ${values.join(', ')}`)
    return found
  }

  optional(...wanted: readonly string[]): boolean {
    if (!wanted.every((word, index) => this.#words[index] === word)) return false
    this.#words.splice(0, wanted.length)
    return true
  }

  expect(word: string): void {
    if (!this.optional(word)) throw this.fault(`${word} is missing`)
  }

  forMs(): number {
    this.expect('for')
    return this.number()
  }

  /** All words up to `stop`, or to the end. */
  condition(stop?: string): Condition {
    const end = stop === undefined ? -1 : this.#words.indexOf(stop)
    const text = this.#words.splice(0, end < 0 ? this.#words.length : end).join(' ')
    const found = conditions.find((condition) => condition === text)
    if (found === undefined) throw this.fault(`${text} is not a condition`)
    return found
  }

  end(): void {
    if (this.#words.length > 0) throw this.fault(`unexpected ${this.#words.join(' ')}`)
  }

  fault(why: string): Error {
    return new Error(`${why}, in the step ${JSON.stringify(this.#line)}`)
  }
}
