/**
 * `hotpair/testing`: takeover tests of a user's own application, in virtual time.
 *
 * The public list of names, and nothing else. The guide is docs/TESTING-YOUR-APP.md.
 */

export type { Delivered } from './clients.js'
export type { Program, SimulatedApp, SimulatedPairOptions } from './simulate-pair.js'
export { SimulatedPair, type SimulatedRole, simulatePair } from './simulate-pair.js'
