/** The option `compatibility`, and the remedies in docs/UPGRADING.md. Compiling this file is the test. */

import type { Caller } from 'hotpair/client'
import {
  type DeclaredLimits,
  defineService,
  type OrderedRows,
  openService,
  type Service,
  type ServiceOptions,
  type TableService,
  table,
} from 'hotpair/service'
import { simulateService } from 'hotpair/testing'

declare const options: ServiceOptions
const tables = { rows: table<number>() }
const init = () => 0

const plain = defineService({ init, commands: {}, compatibility: '0.4' })
const withTables = defineService({ tables, commands: {}, compatibility: '0.4' })
void openService(withTables, options)
void openService({ init, commands: {}, compatibility: '0.4' }, options)
void simulateService({ tables, commands: {}, compatibility: '0.4' })
void ({ ...plain, compatibility: '0.4' } satisfies Service<number, object, object>)
void ({ tables, commands: {}, compatibility: '0.4' } satisfies TableService<
  typeof tables,
  object,
  object
>)
// @ts-expect-error There is no such value.
defineService({ init, commands: {}, compatibility: '0.2' })
// @ts-expect-error Release 0.3.0 has no tables.
defineService({ tables, commands: {}, compatibility: '0.3' })

type Double = Caller<typeof plain>
declare const caller: Double
declare const methods: Pick<Double, 'call' | 'query' | 'subscribe'>
declare const more: Partial<Double>
declare const rows: OrderedRows<number, string, string>

export class Counted implements OrderedRows<number, string, string> {
  private scans = 0
  keys: typeof rows.keys = rows.keys
  values: typeof rows.values = rows.values
  range: typeof rows.range = rows.range;
  [Symbol.iterator](): Iterator<[string, number]> {
    this.scans += 1
    return rows.range({ limit: this.scans })
  }
}
void ((all: DeclaredLimits, key: keyof NonNullable<typeof plain.limits>) => all[key])
void ('watch' in caller ? 'live' : 'poll')
void ({ ...methods, isError: (_error): _error is never => false } satisfies Double)
void (methods as Double satisfies Readonly<Double>)
void ({ ...methods, ...more } as Double)
