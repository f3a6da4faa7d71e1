// suite: full
/** 30 stops and kills of both members lose nothing that the mode promises. */

import t from 'tap'
import { coldStarts } from './stored-app.js'

t.setTimeout(600_000)

for (const sync of ['interval', 'always']) t.test(sync, (t) => coldStarts(t, sync, 30))
