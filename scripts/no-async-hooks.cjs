/**
 * Loaded before simulations and shared processes. tap tracks every promise to find the test that an uncaught
 * error belongs to, which is a fifth of a simulation's time. Without that, the error fails the file.
 */
const hook = { enable: () => hook, disable: () => hook }

require('node:async_hooks').createHook = () => hook
