/**
 * `hotpair/testing`: failover tests for an application, in virtual time. See
 * docs/TESTING-YOUR-APP.md.
 */

export type { Delivered } from './clients.js'
export type { EffectStub } from './effect-stubs.js'
export type { Program, SimulatedApp, SimulatedPairOptions } from './simulate-pair.js'
export { SimulatedPair, type SimulatedRole, simulatePair } from './simulate-pair.js'
export {
  SimulatedService,
  type SimulatedServiceOptions,
  simulateService,
} from './simulate-service.js'
