/**
 * Runs the benchmarks, each with its comparisons and floors in the same run: `npm run bench --
 * NAME`, `npm run bench -- --help`.
 *
 * Exits with 0 if everything was measured, 1 if a benchmark or its `--write` failed, 2 for invalid
 * arguments and 130 if interrupted. A missed target is shown but is not a failure, because timing on
 * a shared machine is unreliable.
 */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { benchmarks } from './catalogue.js'
import { type Result, readPages, requireMarker, withResult, writePages } from './document.js'
import { type Options, parseOptions, usage } from './options.js'
import { barChart } from './support/chart.js'
import type { Findings } from './support/findings.js'
import { machine } from './support/machine.js'
import { findingsText } from './support/table.js'

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

function write(folder: string, result: Result): void {
  writePages(withResult(readPages(folder), result))
  if (result.name !== 'takeover') return
  const kills = result.findings.rows.filter((row) => /^kill -9(,|$)/.test(row.case))
  const chart = barChart('From kill -9 to the first output, median', kills)
  writeFileSync(join(folder, 'takeover.svg'), chart)
}

async function runAll(options: Options, signal: AbortSignal): Promise<number> {
  const facts = machine()
  const found: Record<string, Findings & { readonly tookSeconds: number }> = {}
  const failures: Record<string, string> = {}
  const { processor, processors, system, node, load } = facts
  const words = `${processor}, ${processors} CPUs, ${system}, Node ${node}`
  print(
    `${words}, load average ${load}${options.isQuick ? '; quick run: the figures are not meaningful' : ''}`,
  )
  for (const benchmark of benchmarks) {
    const { name, what } = benchmark
    if (!options.names.includes(name)) continue
    print(`\n## ${name}: ${what}\n`)
    const began = performance.now()
    try {
      const findings = await benchmark.run(options, signal)
      const tookSeconds = Math.round((performance.now() - began) / 100) / 10
      found[name] = { ...findings, tookSeconds }
      print(`${findingsText(findings)}\n\n(${tookSeconds} s)`)
      if (options.write !== undefined) write(options.write, { name, machine: words, findings })
    } catch (error) {
      if (signal.aborted) throw error
      failures[name] = error instanceof Error ? error.message : String(error)
      print(`failed: ${error instanceof Error ? error.stack : error}`)
    }
  }
  const isQuick = options.isQuick
  if (options.isJson)
    print(JSON.stringify({ machine: facts, isQuick, benchmarks: found, failures }))
  return Object.keys(failures).length === 0 ? 0 : 1
}

async function main(): Promise<number> {
  const names = benchmarks.map(({ name }) => name)
  const options = parseOptions(process.argv.slice(2), names)
  if (options === undefined) {
    print(help())
    return 0
  }
  if (options.write !== undefined) {
    const pages = readPages(options.write)
    for (const name of options.names) requireMarker(pages, name)
  }
  const interrupt = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.once(name, () => interrupt.abort(new Error(`ended by ${name}`)))
  }
  try {
    return await runAll(options, interrupt.signal)
  } catch (error) {
    if (!interrupt.signal.aborted) throw error
    process.stderr.write('interrupted; all benchmark processes were stopped\n')
    return 130
  }
}

function help(): string {
  const list = benchmarks.map(({ name, what }) => `  ${name.padEnd(14)} ${what}`)
  return `${usage}\n${list.join('\n')}`
}

main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.message : error}\n\n${help()}\n`)
    process.exit(2)
  },
)
