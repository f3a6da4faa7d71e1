/** Whether all members of a host are ready, as their operator servers report it. */

import { get } from 'node:http'
import type { Layout } from './layout.js'
import { membersOn } from './settings.js'

/** A hung worker never answers. Kubernetes waits 1 s for a probe by default. */
const timeoutMs = 800

/** True on a host without members. Never rejects. */
export async function areMembersReady(layout: Layout, host: string): Promise<boolean> {
  const answers = membersOn(layout, host).map(({ partition, member }) =>
    isReady(partition[member].operator),
  )
  return (await Promise.all(answers)).every(Boolean)
}

async function isReady(operator: string): Promise<boolean> {
  const options = { agent: false, signal: AbortSignal.timeout(timeoutMs) }
  return await new Promise<boolean>((resolve, reject) => {
    get(`http://${operator}/readyz`, options, (response) => {
      resolve(response.resume().statusCode === 200)
    }).on('error', reject)
  }).catch(() => false)
}
