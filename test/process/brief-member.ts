/**
 * A member process that exits as soon as it is opened, like a faulty application. The demo must
 * report this at once instead of waiting for it.
 */

process.on('message', () => process.exit(3))
process.send?.({ type: 'parked' })
