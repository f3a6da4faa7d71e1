/** The report of `hotpair replay` on a backup or storage folder, as text. */

import { count, counted } from '../operator/text/format.js'
import type { DifferingResult, ResultCount } from '../replay/compare-results.js'
import type { Cause } from '../replay/frame-recorder.js'
import type { LogReport, ReportedApp } from '../replay/replay-log.js'
import { printable } from '../util/printable.js'
import { alignNumbers } from './output.js'
import { rehearsalLines } from './rehearsal-text.js'

type Sample = NonNullable<LogReport['rehearsal']>['samples'][number]

/** Topics may contain IDs, so there can be any number of them. */
const maxRows = 30

/** The report in paragraphs: the state, the result, the counts, the first differences and notes. */
export function logReportText(report: LogReport): string {
  const { log, apps, results, differences, notes, rehearsal } = report
  const version = log.appVersion === '' ? '' : `, version ${log.appVersion}`
  const paragraphs = [
    [log.path, `  ${log.kind} of ${log.pair}, member ${log.member}${version}`],
    ...(rehearsal
      ? [rehearsalLines(rehearsal), ...rehearsal.samples.map(sampleLines)]
      : [apps.map(stateLine), resultLines(report), tableLines(results)]),
    ...differences.map(differenceLines),
    notes.map((note) => `Note: ${note}`),
  ]
  return paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map(printable).join('\n'))
    .join('\n\n')
}

function sampleLines({ table, key, before, after }: Sample): readonly string[] {
  return [
    `Row ${key} of table ${JSON.stringify(table)}`,
    `  before: ${before}`,
    `  after:  ${after}`,
  ]
}

function stateLine({ path, appVersion, state, error, hasTables }: ReportedApp): string {
  if (error) return `${path} cannot use the state: ${error.message} (${error.code})`
  if (hasTables) return `${path} migrated the state into tables.`
  if (state === 'migrated')
    return `${path} migrated the state to version ${JSON.stringify(appVersion)}.`
  return `${path} loaded the state${state === 'checked' ? ', which fits its init()' : ''}.`
}

function resultLines(report: LogReport): readonly string[] {
  const { apps, frames, commands, queries } = report
  if (apps.some(({ error, hasTables }) => error || hasTables)) return ['Nothing was replayed.']
  const isService = apps.some((app) => app.isService)
  const calls = `${counted(commands, 'command')} and ${count(queries)} ${queries === 1 ? 'query' : 'queries'}`
  return [
    `Replayed ${counted(frames, 'frame')}${isService ? ` with ${calls}` : ''}.`,
    ...(isService ? [callsLine(report)] : []),
    ...othersLines(report, isService),
    ...apps.flatMap((app) => logLines(app, apps.length > 1)),
  ]
}

function callsLine({ apps, comparedCalls, differingCalls }: LogReport): string {
  if (comparedCalls === 0) return 'No call was compared.'
  const reference = apps.length > 1 ? 'the former version' : 'the log'
  return `Replies that differ from ${reference}: ${share(differingCalls, comparedCalls)}.`
}

function othersLines({ apps, results }: LogReport, isService: boolean): readonly string[] {
  const labels = {
    event: 'Events',
    effect: 'Started effects',
    done: 'Results of done()',
    output: 'Outputs',
    fault: 'Failures of frames',
  }
  const lines = Object.entries(labels).flatMap(([kind, label]) => {
    const counts = results.filter((each) => each.kind === kind)
    const sum = (key: 'compared' | 'differing') => counts.reduce((all, each) => all + each[key], 0)
    return counts.length > 0
      ? [`${label} that differ: ${share(sum('differing'), sum('compared'))}.`]
      : []
  })
  const isChecked = apps.some((app) => app.checkedOutputs > 0 || app.outputMismatch !== undefined)
  return lines.length > 0 || isService || isChecked ? lines : ['No output was compared.']
}

/** Beside a former version, the log is mentioned only if it disagrees. */
function logLines(app: ReportedApp, hasFormer: boolean): readonly string[] {
  const { path, framesDifferingFromLog: frames, outputMismatch, checkedOutputs } = app
  const lines: string[] = []
  if (hasFormer && frames > 0) {
    lines.push(`${path} differs from the log in ${counted(frames, 'frame')}.`)
  }
  if (outputMismatch !== undefined) lines.push(`With ${path}, ${outputMismatch}.`)
  else if (!hasFormer && checkedOutputs > 0) {
    lines.push(`Delivered outputs that differ from the log: ${share(0, checkedOutputs)}.`)
  }
  return lines
}

function share(differing: number, compared: number): string {
  return `${differing === 0 ? 'none' : count(differing)} of ${count(compared)}`
}

function tableLines(results: readonly ResultCount[]): readonly string[] {
  if (results.length === 0) return []
  const rows = results.slice(0, maxRows).map((each) => {
    return [`  ${printable(labelOf(each))}`, count(each.compared), count(each.differing)]
  })
  const rest = results.length - rows.length
  return [
    ...alignNumbers([['', 'compared', 'differ'], ...rows]),
    ...(rest > 0 ? [`  and ${count(rest)} more, which --json lists`] : []),
  ]
}

function labelOf({ kind, name }: Pick<ResultCount | Cause, 'kind' | 'name'>): string {
  if (name !== '') return `${kind} ${JSON.stringify(name)}`
  if (kind === 'event') return 'missing event'
  return kind === 'command' ? 'unknown command' : kind
}

function differenceLines(difference: DifferingResult): readonly string[] {
  const { frameNo, time, kind, cause, former, new: present } = difference
  const isReply = kind === 'command' || kind === 'query'
  const args = cause.args === 'undefined' ? '' : `, ${cause.args}`
  const subject = isReply ? 'reply' : labelOf(difference)
  return [
    `Frame ${count(frameNo)}, ${time}: ${labelOf(cause)}${args}`,
    ...(former === undefined ? [] : [`  former ${subject}: ${former ?? 'none'}`]),
    former === undefined && present === null
      ? '  an event of the log is no longer published'
      : `  ${former === undefined ? 'new' : 'new   '} ${subject}: ${present ?? 'none'}`,
    ...(former === present ? ['  They differ after the part that is shown.'] : []),
  ]
}
