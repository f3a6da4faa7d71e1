/** Real members in the test process, opened through the public API and closed with the test. */

import {
  type App,
  type Member,
  type MemberOptions,
  type Output,
  openMember,
  type PairEvent,
  type PairEvents,
  type PlainApp,
} from 'hotpair'
import type { Test } from 'tap'
import { freePorts } from '../../examples/demo/ports.js'
import { soon, timing } from '../support/timing.js'

/** Two members' worth of neighbouring ports: control and data of a, then of b. */
export interface Ports {
  readonly a: number
  readonly b: number
}

export async function portsOfPair(): Promise<Ports> {
  const first = await freePorts(4, [])
  return { a: first, b: first + 2 }
}

export interface Count {
  count: number
  texts: string[]
}

/** Keeps every input as text and sends it back. */
export function echo(outputs: Output[]): Omit<PlainApp<Count>, 'migrate'> {
  return {
    init: () => ({ count: 0, texts: [] }),
    process(state, frame, ctx) {
      state.count += 1
      state.texts.push(Buffer.from(frame.data).toString())
      ctx.send(frame.data)
    },
    deliver: (output) => void outputs.push(output),
  }
}

export type Changes<State> = Partial<Omit<MemberOptions<State>, 'app' | 'member'>>

/** The options of one side of a pair at `ports`. */
export function optionsOf<State>(
  member: 'a' | 'b',
  ports: Ports,
  app: App<State>,
  changes: Changes<State> = {},
): MemberOptions<State> {
  return {
    pair: 'test',
    member,
    members: { a: `127.0.0.1:${ports.a}`, b: `127.0.0.1:${ports.b}` },
    arbiter: 'none',
    ...timing,
    warmup: false,
    app,
    ...changes,
  }
}

/** Opens a member that is closed at the end of the test. */
export async function open<State>(t: Test, options: MemberOptions<State>): Promise<Member<State>> {
  const member = await openMember(options)
  t.teardown(() => {
    if (!t.passing()) t.comment(JSON.stringify({ ...member.status(), incarnation: undefined }))
    return member.close()
  })
  return member
}

/** Makes a member without a peer primary, which would otherwise take a whole start window. */
export async function startAlone<State>(member: Member<State>): Promise<void> {
  if (member.role !== 'primary') await soon(member.force(), 'a member without a peer is primary')
}

export interface Pair<State> {
  readonly ports: Ports
  /** The primary, because it was opened first. */
  readonly first: Member<State>
  readonly second: Member<State>
  readonly outputs: Output[]
}

/** Opens a, then b, and waits until they are paired; a is primary. */
export async function openPair<State>(
  t: Test,
  appOf: (outputs: Output[]) => App<State>,
  changes: Changes<State> = {},
): Promise<Pair<State>> {
  const ports = await portsOfPair()
  const outputs: Output[] = []
  const first = await open(t, optionsOf('a', ports, appOf(outputs), changes))
  await startAlone(first)
  const second = await open(t, optionsOf('b', ports, appOf(outputs), changes))
  await soon(Promise.all([first.until('paired'), second.until('standby')]), 'both are paired')
  return { ports, first, second, outputs }
}

/** The next event of that name for which `fits` holds. */
export function nextEvent<State, Name extends PairEvent['type']>(
  member: Member<State>,
  name: Name,
  fits: (event: PairEvents[Name]) => boolean = () => true,
): Promise<PairEvents[Name]> {
  const found = new Promise<PairEvents[Name]>((resolve) => {
    const listener = (event: PairEvents[Name]) => {
      if (!fits(event)) return
      member.off(name, listener)
      resolve(event)
    }
    member.on(name, listener)
  })
  return soon(found, `an event '${name}' that fits`)
}

/** Every event of that name from now on. */
export function collect<State, Name extends PairEvent['type']>(
  member: Member<State>,
  name: Name,
): PairEvents[Name][] {
  const events: PairEvents[Name][] = []
  member.on(name, (event) => events.push(event))
  return events
}

/** The code of what `promise` rejects with, or what it resolved with instead. */
export async function codeOf(promise: Promise<unknown>): Promise<unknown> {
  try {
    return { resolved: await soon(promise, 'a promise settles') }
  } catch (error) {
    return error instanceof Error && 'code' in error ? error.code : error
  }
}

export function textOf(output: Output): string {
  return Buffer.from(output.data).toString()
}
