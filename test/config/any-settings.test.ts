/**
 * Fuzzes the configuration files that commands read, with changed bytes and values of the wrong
 * type. Each file is accepted, or rejected with a ConfigError that shows no part of a secret.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { ConfigError } from '#lib/api/errors.js'
import { unitSettings } from '#lib/cli/commands/unit.js'
import { witnessSettings } from '#lib/cli/commands/witness.js'
import { memberSettings } from '#lib/cli/member-config.js'
import { fc } from '../support/fast-check.js'
import { change, changed, effort, fuzzSeconds } from '../wire/changes.js'

const folder = mkdtempSync(join(tmpdir(), 'hp-any-settings-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const path = join(folder, 'settings.json')

/** No part of it is like anything else that stands in a file. */
const hidden = 'QXZVKJWYQGZXJVKQ'
/** So much of a secret in a message is no chance, and a help to whoever guesses the rest. */
const maxShown = 4

type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json }

interface Case {
  readonly name: string
  readonly good: Json
  readonly read: () => unknown
}

const cases: readonly Case[] = [
  {
    name: 'a member',
    good: {
      pair: 'line-4',
      member: 'a',
      members: { a: ['127.0.0.1:7400', '127.0.0.2:7400'], b: ['127.0.0.1:7402', '[::1]:7402'] },
      secret: [hidden, `${hidden}${hidden}`],
      arbiter: { etcd: { endpoints: 'https://etcd-1:2379', user: 'line-4', password: hidden } },
      windowMs: 500,
      limits: { queueBytes: 65_536, inputBytes: 4_096 },
      inDoubt: { alarm: 'drop' },
      journal: { folder: '/var/lib/line-4/journals', files: 3 },
      operator: { listen: '127.0.0.1:7480', token: hidden, peer: 'http://control-b:7480' },
    },
    read: () => memberSettings(path),
  },
  {
    name: 'a witness',
    good: {
      listen: ['127.0.0.1:7500', '[::1]:7500'],
      folder: '/var/lib/witness',
      pairs: { 'line-4': { secret: hidden }, 'line-5': { secret: [hidden, `${hidden}2`] } },
      quiet: true,
    },
    read: () => witnessSettings(['--config', path]),
  },
  {
    name: 'a unit',
    good: { pair: 'line-4', member: 'b', once: true, lingerMs: 500 },
    read: () => unitSettings(['--config', path]),
  },
]

/** Reads `content` as the file; throws where it is refused in any other way than it should be. */
function tryRead({ read }: Case, content: string | Uint8Array): 'taken' | 'refused' {
  writeFileSync(path, content)
  try {
    read()
    return 'taken'
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error
    const { message } = error
    for (let at = 0; at + maxShown < hidden.length; at += 1) {
      const part = hidden.slice(at, at + maxShown + 1)
      if (message.includes(part)) throw new Error(`it shows a secret: ${message}`)
    }
    return 'refused'
  }
}

/** Where something stands in a document. */
type Place = readonly (string | number)[]

function placesIn(value: Json, place: Place = []): readonly Place[] {
  if (typeof value !== 'object' || value === null) return [place]
  const inside = Object.entries(value).flatMap(([key, each]) => placesIn(each, [...place, key]))
  return [place, ...inside]
}

/** `value` with something else at `place`. */
function put(value: Json, [key, ...rest]: Place, change: (found: Json) => Json): Json {
  if (key === undefined) return change(value)
  const inside = (each: Json, name: string) =>
    name === String(key) ? put(each, rest, change) : each
  if (Array.isArray(value)) return value.map((each, index) => inside(each, String(index)))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, inside(each, name)]))
}

/** Mistakes of a person: a value too deep, or not deep enough; or anything. */
const mistake: fc.Arbitrary<(found: Json) => Json> = fc.oneof(
  // What it makes is what can be written down, which its type does not say.
  fc.jsonValue().map((any) => () => any as Json),
  fc.constant((found: Json) => [found]),
  fc.constant((found: Json) => ({ value: found })),
  fc.nat().map((nth) => (found: Json) => {
    const inside: readonly Json[] = typeof found === 'object' && found ? Object.values(found) : []
    return inside[nth % inside.length] ?? found
  }),
)

t.setTimeout(60_000 + fuzzSeconds * 10_000)

async function holds(t: Test, one: Case, content: fc.Arbitrary<string | Uint8Array>) {
  t.equal(tryRead(one, JSON.stringify(one.good)), 'taken', 'what is right is taken')
  const counts = { taken: 0, refused: 0 }
  await fc.assert(
    fc.property(content, (text) => {
      counts[tryRead(one, text)] += 1
    }),
    effort,
  )
  t.ok(counts.taken > 0 && counts.refused > 0, JSON.stringify(counts))
}

for (const one of cases) {
  t.test(`the file of ${one.name}, with bytes that were changed`, async (t) => {
    const good = Buffer.from(JSON.stringify(one.good, undefined, 1))
    const changes = fc.array(change, { minLength: 1, maxLength: 3 })
    await holds(
      t,
      one,
      changes.map((each) => changed(good, each)),
    )
  })

  t.test(`the file of ${one.name}, with a value of another kind`, async (t) => {
    const place = fc.constantFrom(...placesIn(one.good))
    const content = fc
      .tuple(place, mistake)
      .map(([where, change]) => JSON.stringify(put(one.good, where, change)))
    await holds(t, one, content)
  })
}
