/** For `--import`: takes from `FileHandle` what the replacement of Yarn's Plug'n'Play lacks. */

import promises from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'

const handle = await promises.open(process.execPath)
await handle.close()
const prototype = Object.getPrototypeOf(handle)

for (const name of ['sync', 'datasync', 'readv', 'utimes']) {
  prototype[name] = () => {
    throw new Error('Method not implemented.')
  }
}
for (const owner of [prototype, promises]) {
  for (const name of ['writeFile', 'appendFile']) {
    const original = owner[name]
    owner[name] = async function (...args) {
      const data = args[owner === promises ? 1 : 0]
      if (typeof data !== 'string' && !ArrayBuffer.isView(data))
        throw new TypeError('The "data" argument must be a string or a view')
      return original.apply(this, args)
    }
  }
}
syncBuiltinESMExports()
