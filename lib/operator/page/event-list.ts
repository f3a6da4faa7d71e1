/**
 * The list of what happened: a line each, and for a takeover where its time went.
 */

import type { TakeoverEvent } from '#lib/api/events.js'
import { describeEvent } from '../text/events.js'
import { duration } from '../text/format.js'
import { exactTime } from './clock.js'
import { make } from './dom.js'
import type { Happening, Told } from './happenings.js'

export function showHappenings(list: Element, all: readonly Happening[]): void {
  list.replaceChildren(...all.map(lineOf))
}

function lineOf({ by, told }: Happening): Element {
  const weight = weightOf(told)
  const says = describeEvent(told)
  const time = make('time', { text: exactTime(told.at) })
  const what = make('p', {}, make('b', { text: by }), make('span', { text: says }))
  const line = make('li', { className: weight }, time, what)
  if (told.type === 'takeover') line.append(phasesOf(told))
  return line
}

/** What a takeover's time went into; the widths are its shares. */
function phasesOf({ phases }: TakeoverEvent): Element {
  // As they are told: a member of the version before has fewer.
  const named = Object.entries(phases).map(([key, ms]) => [key.replace(/Ms$/, ''), ms] as const)
  const wholeMs = Math.max(
    named.reduce((sum, [, ms]) => sum + ms, 0),
    0.001,
  )
  const parts = named.map(([name, ms]) => {
    const bar = make('i')
    bar.style.flexGrow = String(Math.max(ms / wholeMs, 0.01))
    return { bar, words: make('span', { text: `${name} ${duration(ms)}` }) }
  })
  const bars = make('div', { className: 'bars' }, ...parts.map(({ bar }) => bar))
  const words = make('div', { className: 'names' }, ...parts.map(({ words }) => words))
  return make('div', { className: 'phases' }, bars, words)
}

/** `grave` is shown in bold, and `detail` only on request. */
function weightOf(event: Told): 'grave' | 'change' | 'detail' {
  switch (event.type) {
    case 'takeover':
    case 'observed':
    case 'skipped':
    case 'reunion':
    case 'orphaned':
    case 'fault':
      return 'grave'
    case 'verdict':
    case 'refused':
    case 'link':
    case 'unit':
      return 'detail'
    case 'mode':
      return event.mode === 'waiting' ? 'detail' : 'change'
    case 'arbiter':
      return event.isReachable ? 'detail' : 'change'
    case 'operator':
      if (event.what === 'refused') return 'detail'
      return event.what === 'force' ? 'grave' : 'change'
    default:
      return 'change'
  }
}
