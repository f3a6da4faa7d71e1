/**
 * How a command refuses to begin: one sentence, how it is called, exit code 2.
 */

import { ConfigError } from '../api/errors.js'
import { printableBlock } from '../util/printable.js'

export function refuse(why: string, usage: string): never {
  console.error(`hotpair: ${printableBlock(why)}\n\n${usage}`)
  process.exit(2)
}

/** What `read` makes of the command line and the files that it names, or a refusal. */
export function callOrRefuse<Call>(read: () => Call, usage: string): Call {
  try {
    return read()
  } catch (error) {
    if (error instanceof ConfigError) return refuse(error.message, usage)
    throw error
  }
}
