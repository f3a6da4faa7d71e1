/**
 * One port after the other, each with the next one free beside it, and none given twice.
 */

import { freePorts } from '../examples/demo/ports.js'

/** The ports handed out so far. Another process may still take one before it is bound. */
const given: number[] = []

export async function freePort(): Promise<number> {
  const port = await freePorts(2, given)
  given.push(port)
  return port
}
