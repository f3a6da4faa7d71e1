/** `hotpair archive`: lists the moments that an archive can restore, or the calls around one. */

import { ConfigError, isPairError, reasonOf } from '../../api/errors.js'
import { findBreaks } from '../../archive/breaks.js'
import { sectionsOf } from '../../archive/plan.js'
import { loadAll } from '../../archive/prefetch.js'
import { type Archive, chooseTimeline, describeSpan, isoTime } from '../../archive/read/choice.js'
import type { Timeline } from '../../archive/timelines.js'
import { counted } from '../../operator/text/format.js'
import { printable } from '../../util/printable.js'
import { integerFlag, parseFlags, parseOrExit } from '../args.js'
import {
  type ArchiveRequest,
  momentFlags,
  openArchiveAt,
  parseArchiveRequest,
} from '../backup/archive.js'
import { type CallSearch, printCalls } from '../backup/call-list.js'
import { exitOnClosedOutput, print, printError, printJson, printWarning } from '../output.js'

const usage = `usage: hotpair archive URL [--at TIME] [--name NAME] [--json]

List the moments that the archive at URL can restore. With --at or --name, list the commands, other
inputs, deployments, rewrites and imports around a moment instead, to find a mistake. Then use
'hotpair backup --from'.

options:
  --at TIME      The moment, such as 2027-01-05T09:41:00Z (default: the latest)
  --name NAME    Only the command, timer, topic, source or rewritten table of this name
  --minutes N    How far to search on each side (default: 10)
  --limit N      The most calls to list on each side (default: 20)
  --timeline ID  The timeline, if several have that moment
  --json         Print one line of JSON: { "url", "pair", "timelines" } or { "timeline", "calls" }

example:
  hotpair archive s3://bucket/line-4 --at 2027-01-05T09:41:00Z --name cancelAll

exit codes:
  0  listed, with or without a warning
  1  the archive cannot be read, or several timelines have that moment
  2  invalid arguments`

interface Options extends ArchiveRequest, CallSearch {
  readonly listsCalls: boolean
}

export async function archiveCommand(args: readonly string[]): Promise<void> {
  const options = parseOrExit(() => parseOptions(args), usage)
  if (options === 'help') return console.log(usage)
  exitOnClosedOutput()
  try {
    const archive = await openArchiveAt(options.url)
    for (const { message } of archive.damaged) printWarning(message)
    if (options.listsCalls) await printCalls(archive, chooseTimeline(archive, options), options)
    else await printTimelines(archive, options)
  } catch (error) {
    printError(printable(`${reasonOf(error)}${isPairError(error) ? ` (${error.code})` : ''}`))
    process.exitCode = 1
  }
}

/** Those that no other timeline continues, and that can therefore be deleted with this one. */
function foldersOf(archive: Archive, timeline: Timeline): string[] {
  const shared = archive.timelines
    .flatMap((each) => (each === timeline ? [] : each.generations))
    .flatMap((each) => sectionsOf(archive, each, { at: -1 }).map(({ generation }) => generation))
  return timeline.generations.filter((each) => !shared.includes(each)).map(({ id }) => id)
}

async function printTimelines(archive: Archive, { url, isJson }: Options): Promise<void> {
  const { pair } = archive
  const timelines = await loadAll(archive.timelines, async (timeline) => {
    const { id, from: startedAt, frames, generations } = timeline
    const { spans, missing } = await findBreaks(archive, timeline)
    for (const { message } of missing) printWarning(message)
    const folders = foldersOf(archive, timeline)
    return { id, startedAt, history: generations.at(-1)?.history, frames, spans, folders }
  })
  if (isJson) return printJson({ url, pair, timelines })
  print(`the archive of ${pair} at ${url}`)
  for (const { id, startedAt, history, frames, spans } of timelines) {
    print(
      '',
      `timeline ${id}, since ${isoTime(startedAt)}: ${counted(frames, 'frame')}, history ${history}`,
    )
    if (spans.length === 0) print('  its first snapshot is not complete')
    for (const [index, span] of spans.entries()) {
      const before = spans[index - 1]
      if (before) print(`  gap         ${describeSpan({ from: before.to, to: span.from })}`)
      print(`  restorable  ${describeSpan(span)}`)
    }
  }
}

function parseOptions(args: readonly string[]): Options | 'help' {
  const text = { type: 'string' } as const
  const { values, positionals } = parseFlags(args, {
    ...momentFlags,
    name: text,
    minutes: text,
    limit: text,
  })
  if (values.help) return 'help'
  if (positionals.length !== 1) {
    throw new ConfigError('URL', `expected the URL of one archive, got ${positionals.length}`)
  }
  const { at, name, minutes, limit, timeline } = values
  return {
    ...parseArchiveRequest('URL', { url: positionals[0], at, timeline }),
    name,
    windowMs: 60_000 * integerFlag('--minutes', minutes, { default: 10, min: 1, max: 525_600 }),
    limit: integerFlag('--limit', limit, { default: 20, min: 1, max: 10_000 }),
    listsCalls: (at ?? name ?? minutes ?? limit ?? timeline) !== undefined,
    isJson: values.json,
  }
}
