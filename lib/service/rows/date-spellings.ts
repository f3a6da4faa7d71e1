/** The ways to write a date that an import knows. `new Date()` takes almost any text, and guesses. */

const maxLength = 100
const months =
  'january february march april may june july august september october november december'.split(' ')
const zoneHours: Readonly<Record<string, number>> = { e: -5, c: -6, m: -7, p: -8 }

const timePattern =
  /(?:(?<=\d)T|,?\s+)(?<hour>\d\d?):(?<minute>[0-5]?\d)(?::(?<second>[0-5]?\d)(?:[.,](?<fraction>\d+))?)?(?:\s*(?<half>[ap])m)?(?:\s*(?<zone>z|utc?|gmt|[ecmp][sd]t))?(?:\s*(?<sign>[-+])(?<hours>\d\d?)(?::?(?<minutes>[0-5]\d)(?::(?<seconds>\d\d))?)?)?(?:\s*\([^)]*\)|(?<=[-+]\d{4}) (?:[a-z]{3,5}|[-+]\d{2,4})$)?(?=\s|$)/i
const weekday = /^(sun|mon|tue|wed|thu|fri|sat)[a-z]*[.,]*\s+/i
const isoDay = /^(\d{4}|[-+]\d{6})-\d\d(-\d\d)?$/
const dayPatterns = [
  /^(?<year>\d{4}|[-+]\d{6})([-/])(?<month>\d\d?|[a-z]+)(?:\2(?<day>\d\d?))?$/i,
  /^(?<year>\d{4})(\. ?| )(?<month>\d\d?|[a-z]+)\2(?<day>\d\d?)\.?$/i,
  /^(?<day>\d\d?)\.?[-/ ]*(?<month>[a-z]+)[-/ .,]*(?<year>\d\d(?:\d\d)?)$/i,
  /^(?<month>[a-z]+)[-/ .]+(?<day>\d\d?)[-/ ,]+(?<year>\d\d(?:\d\d)?)$/i,
  /^(?<month>[a-z]+)[-/ .,]+(?<year>\d{4})$/i,
]

export interface SpelledDate {
  /** Since 1970. */
  readonly ms: number
  /** What the text leaves open. */
  readonly doubt: string | undefined
}

type Parts = Readonly<Record<string, string | undefined>>

/** Without a zone, it is in UTC for a day in ISO 8601 and otherwise local, as in JavaScript. */
export function dateOf(text: string): SpelledDate | undefined {
  if (text.length > maxLength) return undefined
  const match = timePattern.exec(text)
  const dayText = (match ? text.replace(match[0], '') : text)
    .replace(weekday, '')
    .replace(/(?<=^\d{4}-\d\d-\d\d)(Z| UTC| GMT)$/, '')
  const parts = dayPartsOf(dayText)
  const [day, time] = [parts && dayOf(parts), match ? timeOfDay(match.groups ?? {}) : 0]
  if (day === undefined || time === undefined) return undefined
  const offsetMs = match ? offsetOf(match.groups ?? {}) : isoDay.test(dayText) ? 0 : undefined
  const ms = offsetMs === undefined ? localTime(day, time) : day + time - offsetMs
  const localOffset = new Date(ms).getTimezoneOffset()
  if (Number.isNaN(localOffset)) return undefined
  if (parts?.['year']?.length === 2)
    return { ms, doubt: 'has a year of two digits; write it as 2027-01-31' }
  const lacksZone = offsetMs === undefined && (match !== null || localOffset !== 0)
  const doubt = "has no time zone, and is read in the primary's; write it as 2027-01-31T12:00Z"
  return { ms, doubt: lacksZone ? doubt : undefined }
}

function dayPartsOf(text: string): Parts | undefined {
  for (const pattern of dayPatterns) {
    const match = pattern.exec(text)
    if (match) return match.groups
  }
  return undefined
}

/** Its start in UTC. Undefined if the calendar lacks it. */
function dayOf({ year = '', month = '', day = '1' }: Parts): number | undefined {
  const isNamed = (name: string) => month.length >= 3 && name.startsWith(month.toLowerCase())
  const index = /\d/.test(month) ? Number(month) - 1 : months.findIndex(isNamed)
  const century = year.length > 2 ? 0 : Number(year) < 50 ? 2_000 : 1_900
  const date = new Date(0)
  date.setUTCFullYear(century + Number(year), index, Number(day))
  return date.getUTCMonth() === index && date.getUTCDate() === Number(day)
    ? date.getTime()
    : undefined
}

function timeOfDay({ hour, minute, second = '0', fraction = '', half }: Parts): number | undefined {
  if (half && Number(hour) > 12) return undefined
  const hours = half ? (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0) : Number(hour)
  const seconds = 60 * (60 * hours + Number(minute)) + Number(second)
  const ms = 1_000 * seconds + Number(fraction.padEnd(3, '0').slice(0, 3))
  return ms <= 86_400_000 ? ms : undefined
}

function offsetOf({ zone, sign, hours, minutes = '0', seconds = '0' }: Parts): number | undefined {
  if (sign) {
    const ms = 1_000 * (60 * (60 * Number(hours) + Number(minutes)) + Number(seconds))
    return Number(hours) > 23 ? Number.NaN : sign === '-' ? -ms : ms
  }
  if (zone === undefined) return undefined
  const [region = '', season] = zone.toLowerCase()
  return 3_600_000 * ((zoneHours[region] ?? 0) + (season === 'd' ? 1 : 0))
}

function localTime(dayMs: number, timeMs: number): number {
  const [day, date] = [new Date(dayMs), new Date(2_000, 0, 1, 12)]
  date.setFullYear(day.getUTCFullYear(), day.getUTCMonth(), day.getUTCDate())
  return date.setHours(0, 0, 0, timeMs)
}
