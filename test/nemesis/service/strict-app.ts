/** The same service with `--strict`. */

import { defineService, event } from 'hotpair/service'
import { service as plain } from './app.js'

export const service = defineService({ ...plain, strict: true, events: { ids: event() } })
