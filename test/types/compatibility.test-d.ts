/** The values of the option `compatibility`. Compiling this file is the test. */

import {
  defineService,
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
