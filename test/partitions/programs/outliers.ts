/** The demo's application, unchanged. With NATS it needs no `deliver`. */

export { statistics as app } from '../../../examples/statistics.js'
