// suite: full
import { runInNamespaces } from './cluster/host.js'

await runInNamespaces(new URL('in-compose.js', import.meta.url))
