/** The containers' network: an address and a namespace for each, DNS, and virtual addresses. */

import { createSocket } from 'node:dgram'
import fs from 'node:fs'
import { path, sh } from './host.js'

const gateway = '10.244.0.1'

/** IP addresses by name. */
type Records = ReadonlyMap<string, readonly string[]>

/** Connections to `ip:port` go to one of the `targets`, each an `ip:port`, at random. */
export interface Route {
  readonly ip: string
  readonly port: number
  readonly targets: readonly string[]
}

export class Network {
  /** DNS answers as it would have this long ago. */
  dnsDelayMs = 0
  readonly resolvConf: string
  readonly #dns = createSocket('udp4')
  readonly #history: { at: number; records: Records }[] = []
  #hosts = 1
  #rules = ''

  /** `search` is the search list of every resolver, including this process's. */
  static async open(search: string): Promise<Network> {
    const network = new Network(search)
    fs.writeFileSync(path('resolv.conf'), network.resolvConf)
    // Packets to an address that nobody has vanish in the empty bridge.
    await sh(`ip address add ${gateway}/32 dev lo
      ip link add void up arp off type bridge
      ip route add 10.0.0.0/8 dev void src ${gateway}
      echo 1 > /proc/sys/net/ipv4/ip_forward
      mount --bind ${path('resolv.conf')} /etc/resolv.conf`)
    await new Promise<void>((resolve) => network.#dns.bind(53, gateway, resolve).unref())
    return network
  }

  private constructor(search: string) {
    this.resolvConf = `nameserver ${gateway}\nsearch ${search}\noptions ndots:5\n`
    this.#dns.on('message', (query, { port, address }) =>
      this.#dns.send(this.#answer(query), port, address),
    )
  }

  /** Resolves with an address that was never used before, which also names its namespace. */
  async addHost(): Promise<string> {
    const ip = `10.244.1.${++this.#hosts}`
    await sh(`ip netns add ${ip}
      ip link add ${ip} up type veth peer name eth0 netns ${ip}
      ip route add ${ip} dev ${ip} src ${gateway}
      ip -n ${ip} link set lo up
      ip -n ${ip} link set eth0 up
      ip -n ${ip} address add ${ip}/32 dev eth0
      ip -n ${ip} route add default via ${gateway} dev eth0 onlink`)
    return ip
  }

  async removeHost(ip: string): Promise<void> {
    await sh(`ip link delete ${ip}; ip netns delete ${ip}`)
  }

  /** Silently drops the host's packets from now on. */
  async disconnect(ip: string): Promise<void> {
    await sh(`ip route delete ${ip}; ip -n ${ip} route delete default`)
  }

  publish(records: Records): void {
    this.#history.push({ at: Date.now(), records })
  }

  resolve(name: string): readonly string[] | undefined {
    const then = Date.now() - this.dnsDelayMs
    return this.#history.findLast(({ at }) => at <= then)?.records.get(name)
  }

  routesTo(ip: string): boolean {
    return this.#rules.includes(`dnat to ${ip}:`)
  }

  /** Replaces all routes. Established connections keep their target. */
  async route(routes: readonly Route[]): Promise<void> {
    const rules = routes
      .flatMap(({ ip, port, targets }) =>
        targets.map((target, index) => {
          const chance = `numgen random mod ${targets.length - index} == 0`
          return `ip daddr ${ip} tcp dport ${port} ${chance} dnat to ${target};`
        }),
      )
      .join(' ')
    if (rules === this.#rules) return
    this.#rules = rules
    const refuse = 'ip daddr 10.96.0.0/16 meta l4proto tcp reject with tcp reset;'
    await sh(`nft -f - <<< 'flush ruleset
      table ip routes {
        chain incoming { type nat hook prerouting priority -100; ${rules} }
        chain outgoing { type nat hook output priority -100; ${rules} }
        chain source { type nat hook postrouting priority 100; ct status dnat snat to ${gateway}; }
        chain unrouted_forward { type filter hook forward priority 0; ${refuse} }
        chain unrouted_output { type filter hook output priority 0; ${refuse} }
      }'`)
  }

  /** RFC 1035, for one question. Only A records exist. */
  #answer(query: Buffer): Buffer {
    const labels = []
    let at = 12
    for (; query[at] > 0; at += query[at] + 1) {
      labels.push(query.toString('latin1', at + 1, at + 1 + query[at]))
    }
    const ips = this.resolve(labels.join('.'))
    const answers = query.readUInt16BE(at + 1) === 1 ? (ips ?? []) : []
    const header = [0x85, ips ? 0x80 : 0x83, 0, 1, 0, answers.length, 0, 0, 0, 0]
    const record = (ip: string) => [
      0xc0,
      12,
      0,
      1,
      0,
      1,
      0,
      0,
      0,
      0,
      0,
      4,
      ...ip.split('.').map(Number),
    ]
    const question = query.subarray(12, at + 5)
    return Buffer.from([query[0], query[1], ...header, ...question, ...answers.flatMap(record)])
  }
}
