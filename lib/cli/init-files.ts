/**
 * The files with which a pair begins: the settings of each member with the reason of each line, the
 * secret of the pair and the token of its operators. Pure.
 */

import { type Address, isLoopback } from '../config/addresses.js'
import type { MemberId } from '../util/branded.js'

export interface Beginning {
  readonly pair: string
  readonly members: Readonly<Record<MemberId, Address>>
  /** Where secret and token lie, on both hosts; absolute. */
  readonly folder: string
}

/** A first application for `hotpair run`. */
export const counterModule = `// A sample application for hotpair run: counts its inputs.
export const app = {
  init: () => ({ count: 0 }),
  // Runs on both members, so it must be deterministic.
  process(state, frame, ctx) {
    state.count += 1
    ctx.send(Buffer.from(\`count \${state.count}\`))
  },
  // Runs on the primary only.
  deliver: ({ data }) => console.log(Buffer.from(data).toString()),
}

// Called once the member is open. Connect your inputs here.
export function feed(member, { signal }) {
  const timer = setInterval(() => {
    if (member.role === 'primary') member.receive(Buffer.from('tick')).catch(console.error)
  }, 1000)
  signal.addEventListener('abort', () => clearInterval(timer))
}
`

/** The settings of one member. */
export function settingsText({ pair, members, folder }: Beginning, member: MemberId): string {
  const { a, b } = members
  const own = operatorOf(members, member)
  const other = operatorOf(members, member === 'a' ? 'b' : 'a')
  const json = JSON.stringify
  return `// Member ${member} of the pair ${json(pair)}: hotpair run MODULE --config ${member}.jsonc
// Both members need the same settings but for "member", "folder" and "operator".
{
  "pair": ${json(pair)},
  "member": "${member}",

  // Where they find each other. The port above each is used too, for the data.
  "members": { "a": ${json(written(a))}, "b": ${json(written(b))} },
  "secretFile": ${json(`${folder}/secret`)},

  // Without an arbiter two members that cannot hear each other may both rule. With a witness on a
  // third host (node_modules/hotpair/docs/OPERATING.md) only one of them does:
  // "arbiter": { "witness": { "address": "control-c:7500" } },
  "arbiter": "none",

  // A member that starts blank then waits for the other one, if that one may hold the state. A
  // folder of this host, which is made where it is missing:
  // "folder": ${json(`/var/lib/${encodeURIComponent(pair)}`)},

  // A program that is run at each change of role (node_modules/hotpair/docs/OPERATING.md):
  // "notify": { "command": ["/usr/local/bin/on-role"] },

  // What 'hotpair status', load balancers and Prometheus ask.
  "operator": {
    "listen": ${json(written(own))},
    "tokenFile": ${json(`${folder}/token`)},
    "peer": ${json(`http://${written(other)}`)}
  }
}
`
}

/** Of one host the second member takes the next port. Ports that the members have are left out. */
export function operatorOf(members: Beginning['members'], member: MemberId): Address {
  const isOneHost = members.a.host === members.b.host || Object.values(members).every(isHere)
  const taken = Object.values(members).flatMap(({ port }) => [port, port + 1])
  // Four of six may be taken.
  const [first = 0, next = 0] = [7480, 7481, 7482, 7483, 7484, 7485].filter(
    (port) => !taken.includes(port),
  )
  return { host: members[member].host, port: isOneHost && member === 'b' ? next : first }
}

function isHere({ host }: Address): boolean {
  return isLoopback(host)
}

export function written({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}
