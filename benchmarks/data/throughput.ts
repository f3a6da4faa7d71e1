/**
 * `throughput`: replicated frames per second, with one output per frame.
 *
 * Each frame is numbered, replicated, acknowledged and processed on both members. Its output is
 * kept in both outboxes, delivered to a sink in the process and reported as sent. The peers are a
 * plain program that only exchanges length-prefixed messages with a promise each, and Redis.
 */

import type { Child } from '../support/child.js'
import { atLeast, type Benchmark, countOf, type Findings, type Scale } from '../support/findings.js'
import { isInstalled } from '../support/machine.js'
import { secret } from '../support/orders.js'
import { summarize } from '../support/statistics.js'
import { pairedRatio, type Subjects, withSubjects } from './subjects.js'

const bytes = 256
/** Messages under way: a bulk load, as an `intake()` brings it. */
const depth = 1024
/** Long enough for garbage to be collected in each block. */
const framesABlock = 200_000
const warmBlocks = 2
const usualBlocks = 10

const single = 'hotpair, inFlight 64'
const wide = 'hotpair, inFlight 1,024'
const batched = 'hotpair, batches, inFlight 1,024'
const baseline = 'one promise per message'
const redis = 'Redis SET + WAIT 1'

async function measure(scale: Scale, open: Subjects, signal: AbortSignal): Promise<Findings> {
  const hasRedis = isInstalled('redis-server')
  const children = new Map<string, Child>([
    [single, await open.pair({ isSilent: false, secret })],
    [wide, await open.pair({ isSilent: false, secret, inFlight: depth })],
    [batched, await open.pair({ isSilent: false, secret, inFlight: depth, batchOutputs: true })],
    [baseline, await open.plain({ isTls: true })],
  ])
  if (hasRedis) children.set(redis, await open.redis())
  const count = scale.isQuick ? 10_000 : framesABlock
  const rates = new Map<string, number[]>([...children.keys()].map((subject) => [subject, []]))
  for (let block = -warmBlocks; block < countOf(scale, usualBlocks, 1); block++) {
    for (const [subject, child] of children) {
      signal.throwIfAborted()
      const rate = await child.ask<number>('stream', { count, bytes, depth })
      if (block >= 0) rates.get(subject)?.push(rate)
    }
  }
  const target = (own: string, peer: string, bound: number) => {
    const ratio = pairedRatio(rates.get(own) ?? [], rates.get(peer) ?? [])
    return atLeast(`${own} / ${peer}`, ratio, bound)
  }
  return {
    rows: [...rates].map(([subject, values]) => {
      return { subject, case: '256 B, 1,024 outstanding', unit: '/s', ...summarize(values) }
    }),
    targets: [
      ...(hasRedis
        ? [target(single, redis, 1), target(wide, redis, 1), target(batched, redis, 3)]
        : []),
      target(wide, baseline, 0.8),
    ],
    skipped: hasRedis ? [] : [{ subject: redis, reason: 'redis-server is not installed' }],
    notes: [`A block has ${count.toLocaleString('en-US')} messages.`],
  }
}

export const throughput: Benchmark = {
  name: 'throughput',
  what: 'replicated frames per second, with one output each',
  run: (scale, signal) => withSubjects((open) => measure(scale, open, signal)),
}
