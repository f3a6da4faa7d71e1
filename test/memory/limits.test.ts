/** Memory limits and their use under each cgroup layout. */

import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { cgroupUsages, memoryLimit } from '#lib/memory/limits.js'
import { temporaryFolder } from '../support/folder.js'

t.test('the lowest limit of a cgroup and its ancestors applies', async (t) => {
  const root = temporaryFolder(t)
  for (const [name, text] of Object.entries({
    'memory/memory.stat':
      'total_cache 900\ntotal_rss 20\ntotal_rss_huge 8\ntotal_shmem 3\nhierarchical_memory_limit 3000\n',
    'memory/slice/memory.limit_in_bytes': '1000\n',
    'memory/slice/app/memory.limit_in_bytes': '9223372036854771712\n',
    'slice/memory.max': '2000\n',
    'slice/memory.stat': 'anon 40\nanon_thp 8\ninactive_anon 8\nfile 900\nshmem 5\n',
    'slice/app/memory.max': 'max\n',
    'slice/app/memory.high': 'max\n',
    'slice/memory.high': '2500\n',
    'throttled/memory.max': 'max\n',
    'throttled/memory.high': '1500\n',
    'throttled/app/memory.max': '1800\n',
  })) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  t.equal(memoryLimit(root, '5:cpu:/\n4:memory:/slice/app\n0::/\n'), 1000, 'hybrid host')
  t.equal(memoryLimit(root, '4:memory:/docker/1f\n'), 3000, 'v1 container')
  t.equal(memoryLimit(root, '4:cpu,memory:/docker/1f/slice/app\n'), 1000, 'nested in a container')
  t.equal(memoryLimit(root, '0::/slice/app\n'), 2000, 'v2')
  t.equal(memoryLimit(root, '0::/throttled/app\n'), 1500, "a parent's memory.high")
  t.capture(process, 'constrainedMemory', () => 64)
  t.equal(memoryLimit(root, '4:memory:/\n'), 3000, 'a reservation is no limit')
  t.ok(memoryLimit(root, '') > 3000, 'no /proc')
  t.same(cgroupUsages(root, '4:memory:/\n'), [{ used: 23, limit: 3000 }], 'no page cache in v1')
  t.same(cgroupUsages(root, '0::/slice/app\n'), [{ used: 45, limit: 2000 }], 'nor in v2')
})
