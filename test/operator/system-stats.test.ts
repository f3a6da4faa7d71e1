/** The memory limit that `GET /host` reports under each cgroup layout. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { memoryLimit } from '#lib/operator/host-stats.js'
import { temporaryFolder } from '../support/folder.js'

t.test('the lowest limit of a cgroup and its ancestors applies', async (t) => {
  const root = temporaryFolder(t)
  for (const [name, text] of Object.entries({
    'memory/memory.stat': 'cache 1\nhierarchical_memory_limit 3000\n',
    'memory/slice/memory.limit_in_bytes': '1000\n',
    'memory/slice/app/memory.limit_in_bytes': '9223372036854771712\n',
    'slice/memory.max': '2000\n',
    'slice/app/memory.max': 'max\n',
  })) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  t.equal(memoryLimit(root, '5:cpu:/\n4:memory:/slice/app\n0::/\n'), 1000, 'hybrid host')
  t.equal(memoryLimit(root, '4:memory:/docker/1f\n'), 3000, 'v1 container')
  t.equal(memoryLimit(root, '4:cpu,memory:/docker/1f/slice/app\n'), 1000, 'nested in a container')
  t.equal(memoryLimit(root, '0::/slice/app\n'), 2000, 'v2')
  t.ok(memoryLimit(root, '') > 3000, 'no /proc')
})
