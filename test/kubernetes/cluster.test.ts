// suite: full
import { runInNamespaces } from './cluster/host.js'

await runInNamespaces(new URL('on-cluster.js', import.meta.url))
