/**
 * A certificate authority for tests. It runs `openssl` as an operator would, and issues
 * certificates for any name and period, and revocation lists.
 */

import { execFileSync } from 'node:child_process'
import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import { temporaryFolder } from '../support/folder.js'

export const dayMs = 86_400_000

/** The contents of a certificate. */
export interface CertificateSpec {
  /** As in `subjectAltName`. */
  readonly names?: string
  /** Milliseconds from now. */
  readonly from?: number
  readonly until?: number
  /** As in `extendedKeyUsage`; default: none is named. */
  readonly use?: string
  /** It may sign others. */
  readonly isAuthority?: boolean
}

/** Paths in PEM, as the option `certificate` takes them. */
export interface Paths {
  readonly cert: string
  readonly key: string
  readonly ca: string
}

const newKey = '-nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256'

/** `command` holds the subcommand and its flags. */
function openssl(command: string, options: Readonly<Record<string, string>>): void {
  const pairs = Object.entries(options).flatMap(([name, value]) => [`-${name}`, value])
  execFileSync('openssl', [...command.split(' '), ...pairs], {
    stdio: ['ignore', 'ignore', 'pipe'],
  })
}

/** The time format of `openssl ca`: `20260131235959Z`. */
function opensslTime(fromNow: number): string {
  const text = new Date(Date.now() + fromNow).toISOString()
  return `${text.slice(0, 19).replace(/[-:T]/g, '')}Z`
}

/** Writes a self-signed certificate for these IP addresses, and its key, into `folder`. */
export function selfSigned(folder: string, addresses: readonly string[]): Omit<Paths, 'ca'> {
  const [cert, key] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  const addext = `subjectAltName=${addresses.map((address) => `IP:${address}`).join()}`
  openssl(`req -x509 ${newKey}`, { subj: '/CN=test', addext, keyout: key, out: cert })
  return { cert, key }
}

export class Authority {
  readonly folder: string
  /** The trust root: this authority or its parent. */
  readonly ca: string
  readonly #own: Omit<Paths, 'ca'>
  readonly #parent: Authority | undefined
  readonly #config: string
  #count = 0

  /** `parent` signs this authority. Without one it is self-signed. */
  constructor(t: Test, name = 'a test', parent?: Authority) {
    this.folder = temporaryFolder(t)
    this.#parent = parent
    this.#own = parent?.issue({ isAuthority: true }) ?? this.#selfSign(name)
    this.ca = parent?.ca ?? this.#own.cert
    this.#config = join(this.folder, 'ca.conf')
    writeFileSync(join(this.folder, 'index'), '')
    writeFileSync(this.#config, this.#configuration())
  }

  /** By default for 127.0.0.1 and one year. */
  issue(spec: CertificateSpec = {}): Paths {
    const { names = 'IP:127.0.0.1', from = -dayMs, until = 365 * dayMs, use, isAuthority } = spec
    const count = `${++this.#count}`
    const file = (ending: string) => join(this.folder, `${count}.${ending}`)
    const extensions = [
      `basicConstraints=CA:${isAuthority === true ? 'TRUE' : 'FALSE'}`,
      ...(names === '' ? [] : [`subjectAltName=${names}`]),
      ...(use === undefined ? [] : [`extendedKeyUsage=${use}`]),
    ]
    writeFileSync(file('ext'), extensions.join('\n'))
    const [cert, key, request] = [file('pem'), file('key'), file('csr')]
    openssl(`req ${newKey}`, { subj: `/CN=${count}`, keyout: key, out: request })
    openssl('ca -batch -notext', {
      config: this.#config,
      extfile: file('ext'),
      startdate: opensslTime(from),
      enddate: opensslTime(until),
      in: request,
      out: cert,
    })
    // An intermediate authority is part of the chain.
    if (this.#parent !== undefined) appendFileSync(cert, readFileSync(this.#own.cert))
    return { cert, key, ca: this.ca }
  }

  /** Revokes the certificate in all later lists. */
  revoke({ cert }: Paths): void {
    openssl('ca', { config: this.#config, revoke: cert })
  }

  /** A revocation list that is valid until `until` milliseconds from now. */
  list(until = 30 * dayMs): string {
    const out = join(this.folder, `${++this.#count}.crl`)
    const span = { crl_lastupdate: opensslTime(-dayMs), crl_nextupdate: opensslTime(until) }
    openssl('ca -gencrl', { config: this.#config, ...span, out })
    return out
  }

  /** Renews the authority's certificate with the same key. */
  renewed(days: number): string {
    const out = join(this.folder, `${++this.#count}.pem`)
    openssl('x509', { in: this.#own.cert, signkey: this.#own.key, days: `${days}`, out })
    return out
  }

  #selfSign(name: string): Omit<Paths, 'ca'> {
    const [cert, key] = [join(this.folder, 'ca.pem'), join(this.folder, 'ca.key')]
    openssl(`req -x509 ${newKey}`, { subj: `/CN=${name}`, days: '3650', keyout: key, out: cert })
    return { cert, key }
  }

  #configuration(): string {
    return `[ca]
default_ca = own
[own]
database = ${join(this.folder, 'index')}
new_certs_dir = ${this.folder}
certificate = ${this.#own.cert}
private_key = ${this.#own.key}
rand_serial = yes
default_md = sha256
policy = any
unique_subject = no
[any]
commonName = supplied
`
  }
}

/** Puts the files of `source` in the place of those of `target`, as an operator who renews. */
export function replace(target: Paths, source: Paths): void {
  for (const name of ['cert', 'key', 'ca'] as const) copyFileSync(source[name], target[name])
}
