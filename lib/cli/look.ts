/**
 * A look at the pair: every member whose address is known is asked, and what they say of each other
 * is put together.
 */

import { reasonOf } from '../api/errors.js'
import { type OperatorClient, OperatorError } from '../operator/client.js'
import {
  isSeen,
  type MemberSight,
  outlookOf,
  type PairSight,
  type UnseenSight,
} from '../operator/status.js'
import { systemClock } from '../runtime/clock.js'
import { type MemberId, millis } from '../util/branded.js'
import { printable } from '../util/printable.js'

export interface Look {
  /** Undefined: nobody has answered. */
  readonly pair: PairSight | undefined
  /** Who has not answered, and what was wrong there. */
  readonly failures: readonly string[]
  /** One of them wants a token, or another one: it is not to be asked again. */
  readonly isRefused: boolean
  /** Who has answered, and by whom that one is asked; the primary before the other one. */
  readonly clients: ReadonlyMap<MemberId, OperatorClient>
}

/** Longer than a member gives again what the other one has told it. */
const againMs = millis(300)

/** The exit code of every command that has found nobody to ask. */
export const unanswered = 3

export function nobodyAnswers(failures: readonly string[]): string {
  return ['hotpair: no member answers', ...failures.map((says) => `  ${printable(says)}`)].join(
    '\n',
  )
}

/** Asks all at once. */
export async function lookAt(clients: readonly OperatorClient[]): Promise<Look> {
  const look = await lookOnce(clients)
  if (look.pair === undefined || rulersOf(look.pair).length === 1) return look
  // While the rule changes hands, two moments put together show two primaries, or none.
  await new Promise<void>((resolve) => systemClock.setTimer(againMs, resolve))
  return lookOnce(clients)
}

/** The members that say of themselves that they rule. */
export function rulersOf({ members }: PairSight): readonly MemberSight[] {
  return [members.a, members.b].filter(isSeen).filter(({ role }) => role === 'primary')
}

async function lookOnce(asked: readonly OperatorClient[]): Promise<Look> {
  const failures: string[] = []
  let isRefused = false
  const answers = await Promise.all(
    asked.map(async (client) => {
      try {
        return [{ client, pair: await client.status() }]
      } catch (error) {
        failures.push(whyNot(error))
        isRefused ||= needsToken(error)
        return []
      }
    }),
  )
  const found = answers.flat().sort((one, other) => rank(one.pair) - rank(other.pair))
  const [first, second] = found.map(({ pair }) => pair)
  const clients = new Map(found.map(({ pair, client }) => [pair.asked, client]))
  const look = { pair: first, failures, isRefused, clients }
  if (first === undefined || second === undefined) return look
  if (first.pair !== second.pair) {
    const stranger = `${found[1]?.client.url.host} belongs to another pair, ${second.pair}`
    return { ...look, failures: [stranger], clients: new Map([...clients].slice(0, 1)) }
  }
  const sightOf = (id: MemberId) => better(id, first, second)
  const members = { a: sightOf('a'), b: sightOf('b') }
  return { ...look, pair: { ...first, members, outlook: outlookOf(members) } }
}

/** 0 for what a primary has answered. */
function rank({ members, asked }: PairSight): number {
  const own = members[asked]
  return isSeen(own) && own.role === 'primary' ? 0 : 1
}

/** What a member says of itself counts before what the other one knows. */
function better(id: MemberId, one: PairSight, other: PairSight): MemberSight | UnseenSight {
  const [first, second] = one.asked === id ? [one, other] : [other, one]
  return isSeen(first.members[id]) ? first.members[id] : second.members[id]
}

/** What went wrong with a question, and what can be done about it where that is known. */
export function whyNot(error: unknown): string {
  return needsToken(error) ? `${reasonOf(error)}: give it by --token-file` : reasonOf(error)
}

/**
 * Whoever then asks again and again with a wrong token has this whole host shut out: the right ones
 * too, and the member that asks the other one from here.
 */
export function needsToken(error: unknown): boolean {
  return error instanceof OperatorError && error.status === 401
}
