/** The answers of one process with an array. It shares no code with the service. */

import type { Release } from './deployment.js'
import type { Flight } from './first.js'

/** A record with the ID that the pair has answered for it. */
export type Added = Flight & { id: string }

const kmOf = ({ distance }: Flight) => Math.round(distance * 1.609344)
const byDelay = (a: Added, b: Added) => a.delay - b.delay || (a.id < b.id ? -1 : 1)
const idOf = ({ id }: Added) => id

/** Without `addedAt`. */
export function expectedRow(flight: Flight, release: Release): object {
  const { delay, distance, time } = flight
  return release === 'first' ? { delay, distance, time } : { delay, km: kmOf(flight), time }
}

export function expectedReport(flights: readonly Added[], release: Release): object {
  const sums = new Map<number, number>()
  for (const { time, delay } of flights) {
    sums.set(Math.floor(time), (sums.get(Math.floor(time)) ?? 0) + delay)
  }
  const sorted = flights.toSorted(byDelay)
  const report = {
    count: flights.length,
    delayByHour: [...sums].sort(([a], [b]) => a - b),
    mostDelayed: sorted.slice(-100).reverse().map(idOf),
  }
  if (release === 'first') return report
  const around = sorted.filter((flight) => kmOf(flight) >= 990 && kmOf(flight) < 1_010)
  return { ...report, around1000Km: around.sort((a, b) => kmOf(a) - kmOf(b)).map(idOf) }
}

export function expectedPunctuality(flights: readonly Flight[]): object {
  const hours = new Set(flights.map(({ time }) => Math.floor(time)))
  const figuresOf = (hour: number) => {
    const all = flights.filter(({ time }) => time >= hour && time < hour + 1)
    return { flights: all.length, late: all.filter(({ delay }) => delay > 14).length }
  }
  return new Map(Array.from(hours, (hour) => [hour, figuresOf(hour)]))
}

export function expectedLongest(flights: readonly Flight[]): object {
  const rows = flights.map((flight, id) => ({ id, ...flight }))
  return rows.sort((a, b) => b.distance - a.distance || b.id - a.id)
}
